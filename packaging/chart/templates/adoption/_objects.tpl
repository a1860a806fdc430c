{{/* The objects of the old release, and those that carry over. An object's key is KIND/NAME. */}}

{{/*
The kinds that are looked for, by API version. A template cannot read Helm's record of a release, and fails on a kind that
the user may not list. So these are the kinds that Kubernetes' role `edit` covers.
*/}}
{{- define "mainstay.comparedKinds" -}}
v1: [ConfigMap, PersistentVolumeClaim, Pod, Secret, Service, ServiceAccount]
apps/v1: [DaemonSet, Deployment, StatefulSet]
autoscaling/v2: [HorizontalPodAutoscaler]
batch/v1: [CronJob, Job]
cert-manager.io/v1: [Certificate, Issuer]
networking.k8s.io/v1: [Ingress, NetworkPolicy]
policy/v1: [PodDisruptionBudget]
{{- end -}}

{{/* What the adoption could not compare. Empty after the upgrade that adopts. */}}
{{- define "mainstay.notCompared" -}}
{{- if (.Values.adopt).from -}}
{{- if not (include "mainstay.isLive" .) -}}
Without access to the cluster, only adopt.statefulSet was compared. The old release's Services, Secrets, NetworkPolicy, PodDisruptionBudget, the annotations of its ServiceAccount, and all its other objects were not: repeat them in values, or keep them from being pruned.
{{- else if not (hasKey (include "mainstay.setBefore" . | fromJson | dig "metadata" "annotations" dict) "mainstay/adopted") -}}
What extraDeploy may have added was compared only in part: not roles, most custom resources, and objects in other namespaces. Helm deletes those unless they have the annotation helm.sh/resource-policy=keep.
{{- end -}}
{{- end -}}
{{- end -}}

{{/* The objects of the release before this upgrade, as JSON. Without access to the cluster, only the StatefulSet. */}}
{{- define "mainstay.objectsBefore" -}}
{{- if not (hasKey .Values.adopt "before") -}}
{{- $set := include "mainstay.setBefore" . | fromJson -}}
{{- $lists := list -}}
{{- range $version, $kinds := include "mainstay.comparedKinds" . | fromYaml -}}
{{- range $kinds }}{{ $lists = append $lists (list $version . $.Release.Namespace) }}{{ end -}}
{{- end -}}
{{- /* Their chart makes these only with metrics, and in any namespace. */ -}}
{{- if regexMatch `"prometheus\.io/|"name":"metrics"` (toJson $set.spec.template) -}}
{{- range list "PodMonitor" "PrometheusRule" }}{{ $lists = append $lists (list "monitoring.coreos.com/v1" . "") }}{{ end -}}
{{- end -}}

{{- $objects := dict -}}
{{- range $lists -}}
{{- $kind := index . 1 -}}
{{- if and ($.Capabilities.APIVersions.Has (printf "%s/%s" (first .) $kind)) (not (has $kind ($.Values.adopt.drop | default list))) -}}
{{- range (lookup (first .) $kind (last .) "").items -}}
{{- $notes := .metadata.annotations | default dict -}}
{{- $isOfRelease := and (eq (get $notes "meta.helm.sh/release-name") $.Release.Name) (eq (get $notes "meta.helm.sh/release-namespace") $.Release.Namespace) -}}
{{- /* A parent chart's objects have another name in this label, and stay the parent's. */ -}}
{{- $hasLabel := eq (dig "metadata" "labels" "app.kubernetes.io/name" "" .) (get $set.spec.selector.matchLabels "app.kubernetes.io/name") -}}
{{- if and $isOfRelease (or $.Chart.IsRoot $hasLabel) }}{{ $_ := set $objects (printf "%s/%s" $kind .metadata.name) . }}{{ end -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- $_ := set $objects (print "StatefulSet/" $set.metadata.name) $set -}}
{{- $_ := set .Values.adopt "before" (toJson $objects) -}}
{{- end -}}
{{- .Values.adopt.before -}}
{{- end -}}

{{/* The labels and annotations in some metadata, without those of Helm, kubectl and their chart. As JSON. */}}
{{- define "mainstay.ownMetadata" -}}
{{- $own := dict -}}
{{- range $field := list "labels" "annotations" -}}
{{- $entries := dict -}}
{{- range $key, $value := get ($ | default dict) $field | default dict -}}
{{- if not (regexMatch `^(meta\.helm\.sh/|helm\.sh/chart$|kubectl\.kubernetes\.io/(last-applied|restartedAt)|checksum/|app\.kubernetes\.io/(version|managed-by)$)` $key) -}}
{{- $_ := set $entries $key $value -}}
{{- end -}}
{{- end -}}
{{- $_ := set $own $field $entries -}}
{{- end -}}
{{- toJson $own -}}
{{- end -}}

{{/* The objects that carry over whole, and the fields of the StatefulSet that this chart does not set. As JSON. */}}
{{- define "mainstay.readObjects" -}}
{{- $objects := dict -}}
{{- range $key, $object := include "mainstay.objectsBefore" . | fromJson -}}
{{- $metadata := include "mainstay.ownMetadata" .metadata | fromJson -}}
{{- if regexMatch "^(Service|ServiceAccount|NetworkPolicy|PodDisruptionBudget)/" $key -}}
{{- $_ := set $objects $key (set (omit . "status" "secrets") "metadata" $metadata) -}}
{{- else if eq $key (print "StatefulSet/" (include "mainstay.name" $)) -}}
{{- $pod := omit .spec.template.spec "affinity" "automountServiceAccountToken" "containers" "enableServiceLinks" "imagePullSecrets" "initContainers" "nodeSelector" "priorityClassName" "securityContext" "serviceAccount" "serviceAccountName" "tolerations" "topologySpreadConstraints" "volumes" -}}
{{- $template := dict "metadata" (pick (include "mainstay.ownMetadata" .spec.template.metadata | fromJson) "annotations") "spec" $pod -}}
{{- $spec := omit .spec "podManagementPolicy" "replicas" "selector" "serviceName" "volumeClaimTemplates" -}}
{{- $_ := set $objects $key (dict "metadata" $metadata "spec" (set $spec "template" $template)) -}}

{{- /* The account may be the release's, and no pod can be made without it. */ -}}
{{- $account := .spec.template.spec.serviceAccountName | default "default" -}}
{{- if not (or (include "mainstay.isLive" $) (eq $account "default") $.Values.serviceAccountName) -}}
{{- $_ := set $objects (print "ServiceAccount/" $account) (dict "apiVersion" "v1" "kind" "ServiceAccount" "metadata" dict) -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- toJson $objects -}}
{{- end -}}

{{/* The same, without what `adopt.drop` names and what a value replaces. */}}
{{- define "mainstay.carried" -}}
{{- $name := include "mainstay.name" . -}}
{{- $objects := (include "mainstay.adopted" . | fromJson).objects | default dict -}}
{{- $drop := (.Values.adopt).drop | default list -}}
{{- range $key, $object := $objects -}}
{{- /* The members cannot do without their services and their account. */ -}}
{{- if and (has $key $drop) (regexMatch "^(NetworkPolicy|PodDisruptionBudget)/" $key) }}{{ $_ := unset $objects $key }}{{ end -}}
{{- if $drop }}{{ include "mainstay.prune" (dict "fields" $object "path" $key "drop" $drop) }}{{ end -}}
{{- end -}}
{{- if (.Values.networkPolicy).enabled }}{{ $_ := unset $objects (print "NetworkPolicy/" $name) }}{{ end -}}
{{- toJson $objects -}}
{{- end -}}

{{/* Removes from `fields`, which are at `path`, those whose path is in `drop`. */}}
{{- define "mainstay.prune" -}}
{{- range $field, $value := .fields -}}
{{- $path := printf "%s.%s" $.path $field -}}
{{- if has $path $.drop -}}
{{- $_ := unset $.fields $field -}}
{{- else if kindIs "map" $value -}}
{{- include "mainstay.prune" (dict "fields" $value "path" $path "drop" $.drop) -}}
{{- end -}}
{{- end -}}
{{- end -}}

{{/* Not empty if an object of the old release takes the place of ours. Takes a list of the root context, kind and name. */}}
{{- define "mainstay.isCarried" -}}
{{ if hasKey (include "mainstay.carried" (first .) | fromJson) (join "/" (rest .)) }}true{{ end }}
{{- end -}}
