{{- /* Refuses values that contradict each other, or the running release. The schema checks each value by itself. */ -}}
{{- $name := include "mainstay.name" . }}
{{- $tls := .Values.tls }}
{{- $issuer := ($tls.certManager).issuerRef }}

{{- if gt (len (compact (list $tls.generate $issuer $tls.secret (or $tls.clientSecret $tls.peerSecret)))) 1 }}
{{- fail "choose one source of certificates: tls.generate, tls.certManager.issuerRef, tls.secret, or tls.clientSecret with tls.peerSecret" }}
{{- end }}
{{- if and $issuer (not $issuer.name) }}
{{- fail "tls.certManager.issuerRef.name is missing" }}
{{- end }}
{{- $generates := include "mainstay.generates" . }}
{{- $isLive := include "mainstay.isLive" . }}
{{- if include "mainstay.isSecure" . }}
{{- if (.Values.adopt).from }}
{{- fail "an adopted release keeps its own certificates and password: leave out secureDefaults" }}
{{- end }}
{{- if or (eq (toString (.Values.auth).enabled) "false") (and $generates (eq (toString $tls.generate) "false")) (ne (empty $tls.clientSecret) (empty $tls.peerSecret)) }}
{{- fail "this release has TLS on both ports and a login. To run without one of them, as your values of tls or auth say, set secureDefaults=false" }}
{{- end }}
{{- if and $generates (not $tls.generate) }}
{{- if not $isLive }}
{{- fail "the chart is only rendered, and would make another authority each time: set tls.certManager.issuerRef or tls.secret" }}
{{- end }}
{{- $volumes := include "mainstay.setBefore" . | fromJson | dig "spec" "template" "spec" "volumes" list }}
{{- if and $volumes (not (contains (printf "%s-authority" $name | quote) (toJson $volumes))) }}
{{- fail "tls: the members have no certificates of the chart's own authority, and could not reach each other after this change. Repeat the values of the installation" }}
{{- end }}
{{- end }}
{{- end }}
{{- if and (not $isLive) (include "mainstay.isFirstStart" .) (not (kindIs "bool" .Values.existingCluster)) }}
{{- fail "existingCluster must be set, because the chart is only rendered: false for the first start, and true from then on. While it is false, a cluster that loses its volumes starts empty" }}
{{- end }}
{{- if and $tls.users (not (or $generates $issuer)) }}
{{- fail "tls.users needs tls.generate or tls.certManager.issuerRef, which sign their certificates" }}
{{- end }}
{{- if and (.Values.auth).enabled (not (include "mainstay.hasCertsDir" .)) }}
{{- fail "auth.enabled needs tls.generate, tls.certManager.issuerRef or tls.secret: members and users log in with certificates" }}
{{- end }}

{{- if and (not (.Values.backup).to) (.Values.backup).encryptTo }}
{{- fail "backup.encryptTo is set, but nothing is backed up without backup.to" }}
{{- end }}
{{- if and (include "mainstay.isFirstStart" .) (.Values.encryption).keySecret (.Values.backup).to (not (or .Values.backup.encryptTo (.Values.env).ETCD_BACKUP_ENCRYPT_TO)) }}
{{- fail "the volumes are encrypted, but the backup would not be: set backup.encryptTo to a key from `mainstay backup new-key`, or to none for a backup in plaintext" }}
{{- end }}
{{- $recipients := (.Values.backup).encryptTo | default "" }}
{{- if contains "AGE-SECRET-KEY" (upper $recipients) }}
{{- fail "backup.encryptTo has a private key. It needs the public key, age1..., which `mainstay backup new-key` prints" }}
{{- end }}
{{- range regexSplit "[,\\s]+" $recipients -1 }}
{{- if and (hasPrefix "age1" .) (not (regexMatch "^age1[02-9ac-hj-np-z]{58,}$" .)) }}
{{- fail "backup.encryptTo is not a whole public key: use the one that `mainstay backup new-key` prints" }}
{{- end }}
{{- end }}
{{- if and (not (.Values.restore).from) (or (.Values.restore).at (.Values.restore).exact (.Values.restore).flags (.Values.restore).keySecret (.Values.restore).secret) }}
{{- fail "restore.from is missing: without it, the cluster would start empty" }}
{{- end }}
{{- range $value, $location := dict "backup.to" (.Values.backup).to "restore.from" (.Values.restore).from }}
{{- $path := $location | default "" | trimPrefix "file://" }}
{{- $isMounted := false }}
{{- range $.Values.extraVolumeMounts }}
{{- $isMounted = or $isMounted (hasPrefix (printf "%s/" (clean .mountPath)) (printf "%s/" $path)) }}
{{- end }}
{{- if and (hasPrefix "/" $path) (not $isMounted) }}
{{- fail (printf "%s is the directory %s, which is in none of extraVolumeMounts" $value $path) }}
{{- end }}
{{- end }}

{{- if .Release.IsUpgrade }}
{{- range (lookup "apps/v1" "StatefulSet" .Release.Namespace "").items }}
{{- $labels := .metadata.labels | default dict }}
{{- if and (eq (get $labels "app.kubernetes.io/name") "mainstay") (eq (get $labels "app.kubernetes.io/instance") $.Release.Name) (ne .metadata.name $name) }}
{{- fail (printf "fullnameOverride: this release is called %s. With another name it would delete its members, and get empty volumes" .metadata.name) }}
{{- end }}
{{- end }}
{{- /* An adopted release gets TLS between its members while it has only one. */}}
{{- $maySwitch := and (.Values.adopt).from (eq (max .Values.replicas (include "mainstay.membersBefore" .)) 1) }}
{{- range lookup "apps/v1" "StatefulSet" .Release.Namespace $name | dig "spec" "template" "spec" "containers" list }}
{{- range .env }}
{{- if and (not $maySwitch) (eq .name "ETCD_LISTEN_PEER_URLS") (not (hasKey ($.Values.env | default dict) .name)) (not (hasPrefix (printf "%s://" (include "mainstay.peerScheme" $)) .value)) }}
{{- fail (printf "tls: the members listen at %s, and could not reach each other after this change. Repeat the values of the installation; to switch TLS on or off, restore a backup into a new release" .value) }}
{{- end }}
{{- end }}
{{- end }}
{{- /* Helm 4 would notice this conflict only after the job that removes members. */}}
{{- $set := include "mainstay.setBefore" . | fromJson }}
{{- $managers := dig "metadata" "managedFields" list $set }}
{{- $applies := false }}
{{- range $managers }}
{{- $applies = or $applies (and (eq .manager "helm") (eq .operation "Apply")) }}
{{- end }}
{{- range $index, $entry := $managers }}
{{- if and $applies (ne .manager "helm") (hasKey (dig "fieldsV1" "f:spec" dict .) "f:replicas") (ne (int $set.spec.replicas) (int $.Values.replicas)) }}
{{- $path := printf "/metadata/managedFields/%d" $index }}
{{- $patch := list (dict "op" "test" "path" (printf "%s/manager" $path) "value" .manager) (dict "op" "remove" "path" $path) }}
{{- fail (printf "replicas: %s has scaled the StatefulSet, so Helm may not. Nothing was changed. Hand the field back, and upgrade again: kubectl patch statefulset/%s --namespace=%s --type=json --patch='%s'" .manager $name $.Release.Namespace (toJson $patch)) }}
{{- end }}
{{- end }}
{{- $before := int (include "mainstay.membersBefore" .) }}
{{- if and (include "mainstay.isUnfinished" .) $before (ne $before (int .Values.replicas)) }}
{{- fail (printf "replicas cannot change before the installation has succeeded: upgrade with replicas=%d first, or uninstall" $before) }}
{{- end }}
{{- range untilStep $before (int .Values.replicas) 1 }}
{{- $claim := printf "data-%s-%d" $name . }}
{{- if and $before (lookup "v1" "PersistentVolumeClaim" $.Release.Namespace $claim) }}
{{- fail (printf "replicas: the claim %s is left from an earlier member, and a removed member cannot start with its data. If `mainstay member list` does not show %s-%d, delete the claim: kubectl delete pvc --namespace %s %s. If it does, or the cluster has no quorum, start that member again with `kubectl scale`" $claim $name . $.Release.Namespace $claim) }}
{{- end }}
{{- end }}
{{- end }}
