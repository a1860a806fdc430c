{{- /* Refuses an adoption that would lose members, data or protection. Nothing has changed by then. */ -}}
{{- $name := include "mainstay.name" . }}
{{- $namespace := .Release.Namespace }}
{{- $adopted := include "mainstay.adopted" . | fromJson }}

{{- if and .Release.IsUpgrade (not $adopted) }}
{{- range (lookup "apps/v1" "StatefulSet" $namespace "").items }}
{{- $notes := .metadata.annotations | default dict }}
{{- $isTheirs := and $.Chart.IsRoot (contains "/bitnami/etcd" (toJson (first .spec.template.spec.containers).env)) }}
{{- if and (eq (get $notes "meta.helm.sh/release-name") $.Release.Name) (or $isTheirs (hasKey $notes "mainstay/adopted")) }}
{{- fail (printf "the members of %s come from Bitnami's chart, and this upgrade would delete them: set adopt.from=bitnami, now and in later upgrades" .metadata.name) }}
{{- end }}
{{- end }}
{{- end }}

{{- if $adopted }}
{{- if or (include "mainstay.hasCertsDir" .) .Values.tls.clientSecret .Values.tls.peerSecret (.Values.restore).from }}
{{- fail "adopt keeps the certificates and the data of the release: leave out tls and restore" }}
{{- end }}
{{- $set := include "mainstay.setBefore" . | fromJson }}
{{- if not (hasKey ($set.metadata.annotations | default dict) "mainstay/adopted") }}
{{- $pod := $set.spec.template.spec }}
{{- $container := first $pod.containers }}
{{- $env := include "mainstay.envOf" $container | fromJson }}

{{- $isMounted := false }}
{{- range $container.volumeMounts }}
{{- $isMounted = or $isMounted (and (eq .name "data") (eq (clean .mountPath) "/bitnami/etcd") (not .subPath)) }}
{{- end }}
{{- if or (not $isMounted) (ne (len $adopted.claims) 1) (ne (get $env "ETCD_DATA_DIR") "/bitnami/etcd/data") $env.ETCD_WAL_DIR }}
{{- fail (printf "adopt: %s does not keep all its data in /bitnami/etcd/data on a claim. Restore a backup of it into a new release instead" $name) }}
{{- end }}
{{- if ne (int $set.spec.replicas) (int .Values.replicas) }}
{{- fail (printf "adopt: set replicas=%d, as %s has. Scale in a later upgrade" (int $set.spec.replicas) $name) }}
{{- end }}
{{- if (.Values.encryption).keySecret }}
{{- fail "adopt: the volumes are not encrypted, so leave out encryption.keySecret" }}
{{- end }}
{{- if regexMatch ":v?3\\.[0-4]([^0-9]|$)" $container.image }}
{{- fail (printf "adopt: upgrade %s to etcd 3.5 or 3.6 first" $container.image) }}
{{- end }}
{{- if has (get $env "ETCD_ENABLE_V2" | toString | lower) (list "true" "t" "1") }}
{{- fail "adopt: Mainstay has no v2 API. Move its clients to v3, and remove ETCD_ENABLE_V2 first" }}
{{- end }}
{{- if or $container.args (gt (len $pod.containers) (add1 (len (.Values.extraContainers | default list)))) }}
{{- fail "adopt: args and sidecars do not carry over. First turn args into extraEnvVars, and repeat sidecars in extraContainers" }}
{{- end }}
{{- if and (kindIs "string" $env.ETCD_ROOT_PASSWORD) $env.ETCD_ROOT_PASSWORD }}
{{- fail "adopt: ETCD_ROOT_PASSWORD must come from a Secret. First set auth.rbac.existingSecret" }}
{{- end }}
{{- range $pod.volumes }}
{{- if not (or .secret .projected (hasKey . "emptyDir")) }}
{{- fail (printf "adopt: the volume %s does not carry over, and Helm may delete what is behind it. First turn a configuration file into extraEnvVars; copy snapshots elsewhere, and switch off disasterRecovery and startFromSnapshot" .name) }}
{{- end }}
{{- end }}

{{- /* A pod keeps the hook that it was started with. */}}
{{- $containers := list $container }}
{{- range until (int .Values.replicas) }}
{{- $containers = concat $containers (lookup "v1" "Pod" $namespace (printf "%s-%d" $name .) | dig "spec" "containers" list) }}
{{- end }}
{{- range $containers }}
{{- if and (eq .name $container.name) (.lifecycle).preStop }}
{{- fail (printf "adopt: a pod of %s removes its member when it stops. First upgrade Bitnami's chart with removeMemberOnContainerTermination=false and without lifecycleHooks, and wait: kubectl rollout status --namespace %s statefulset/%s" $name $namespace $name) }}
{{- end }}
{{- end }}

{{- $peerURL := printf "%s://$(ETCD_NAME).%s:2380" $adopted.peerScheme (include "mainstay.domain" .) }}
{{- if or (ne (get $env "ETCD_INITIAL_ADVERTISE_PEER_URLS") $peerURL) (not (hasSuffix ":2379" (get $env "ETCD_LISTEN_CLIENT_URLS"))) }}
{{- fail (printf "adopt: the members are at %s, and would be at %s. Set clusterDomain; other ports than 2379 and 2380 cannot be adopted" (get $env "ETCD_INITIAL_ADVERTISE_PEER_URLS") $peerURL) }}
{{- end }}
{{- with (lookup "v1" "Service" $namespace $name).spec }}
{{- if or (ne .type (($.Values.service).type | default "ClusterIP")) (ne (int (first .ports).port) 2379) }}
{{- fail (printf "adopt: clients would lose the service %s. Set service.type=%s, and repeat its annotations in service.annotations; its port must be 2379" $name .type) }}
{{- end }}
{{- end }}
{{- range lookup "networking.k8s.io/v1" "NetworkPolicy" $namespace $name | dig "spec" "ingress" list }}
{{- if and .from (not ($.Values.networkPolicy).enabled) }}
{{- fail (printf "adopt: the NetworkPolicy %s would be deleted. Set networkPolicy.enabled and networkPolicy.clients, and give podLabels the label by which it admits clients, for this chart's jobs" $name) }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}
