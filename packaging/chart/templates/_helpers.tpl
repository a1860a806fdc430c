{{/*
Names and addresses. Values that an older chart lacked are read as (.Values.group).value in all templates, because
`helm upgrade --reuse-values` does not add their defaults.
*/}}

{{- define "mainstay.name" -}}
{{- $usual := printf "%s-mainstay" .Release.Name -}}
{{- if (.Values.adopt).from }}{{ $usual = contains "etcd" .Release.Name | ternary .Release.Name (printf "%s-etcd" .Release.Name) }}{{ end -}}
{{- .Values.fullnameOverride | default $usual | trunc 50 | trimSuffix "-" -}}
{{- end -}}

{{- define "mainstay.selector" -}}
{{- with (include "mainstay.adopted" . | fromJson).selector -}}
{{ toYaml . }}
{{- else -}}
app.kubernetes.io/name: mainstay
app.kubernetes.io/instance: {{ .Release.Name }}
{{- end -}}
{{- end -}}

{{- define "mainstay.labels" -}}
{{ include "mainstay.selector" . }}
app.kubernetes.io/version: {{ .Chart.AppVersion | quote }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
{{- end -}}

{{- define "mainstay.membersService" -}}
{{ (include "mainstay.adopted" . | fromJson).serviceName | default (printf "%s-members" (include "mainstay.name" .)) }}
{{- end -}}

{{/* The domain below which each pod has a name. */}}
{{- define "mainstay.domain" -}}
{{ include "mainstay.membersService" . }}.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end -}}

{{/* Not empty if members have a directory with one certificate, which marks them as members. */}}
{{- define "mainstay.hasCertsDir" -}}
{{ if or (include "mainstay.generates" .) (.Values.tls.certManager).issuerRef .Values.tls.secret }}true{{ end }}
{{- end -}}

{{- define "mainstay.peerScheme" -}}
{{ if or (include "mainstay.hasCertsDir" .) .Values.tls.peerSecret }}https{{ else }}{{ (include "mainstay.adopted" . | fromJson).peerScheme | default "http" }}{{ end }}
{{- end -}}

{{- define "mainstay.clientScheme" -}}
{{ if or (include "mainstay.hasCertsDir" .) .Values.tls.clientSecret }}https{{ else }}{{ (include "mainstay.adopted" . | fromJson).clientScheme | default "http" }}{{ end }}
{{- end -}}

{{- define "mainstay.metricsPort" -}}
{{ (include "mainstay.adopted" . | fromJson).metricsPort | default 2381 }}
{{- end -}}

{{/* The names of the service for clients, as a list. */}}
{{- define "mainstay.serviceHosts" -}}
{{- $name := include "mainstay.name" . -}}
{{- $long := printf "%s.%s" $name .Release.Namespace -}}
{{- list $name $long (printf "%s.svc" $long) (printf "%s.svc.%s" $long .Values.clusterDomain) | toJson -}}
{{- end -}}

{{/* The client URLs of all members. */}}
{{- define "mainstay.endpoints" -}}
{{- $urls := list -}}
{{- range until (int .Values.replicas) -}}
{{- $urls = append $urls (printf "%s://%s-%d.%s:2379" (include "mainstay.clientScheme" $) (include "mainstay.name" $) . (include "mainstay.domain" $)) -}}
{{- end -}}
{{- join "," $urls -}}
{{- end -}}

{{/* The names and peer URLs of all members. */}}
{{- define "mainstay.cluster" -}}
{{- $members := list -}}
{{- range $i := until (int .Values.replicas) -}}
{{- $pod := printf "%s-%d" (include "mainstay.name" $) $i -}}
{{- $members = append $members (printf "%s=%s://%s.%s:2380" $pod (include "mainstay.peerScheme" $) $pod (include "mainstay.domain" $)) -}}
{{- end -}}
{{- join "," $members -}}
{{- end -}}

{{/* How many members the release has before this upgrade. 0 if that is unknown. */}}
{{- define "mainstay.membersBefore" -}}
{{- $name := include "mainstay.name" . -}}
{{- $set := lookup "apps/v1" "StatefulSet" .Release.Namespace $name -}}
{{- $noted := lookup "v1" "ConfigMap" .Release.Namespace $name | dig "metadata" "annotations" "mainstay/members" "0" -}}
{{/* `kubectl scale` can add members, but only stops them. */}}
{{- max (int $noted) (dig "spec" "replicas" 0 $set) -}}
{{- end -}}

{{/* Not empty if Helm talks to Kubernetes, and does not only render. Even an empty list is an answer. */}}
{{- define "mainstay.isLive" -}}
{{ if lookup "apps/v1" "StatefulSet" .Release.Namespace "" }}true{{ end }}
{{- end -}}

{{/* Not empty if this is the first start of the cluster. */}}
{{- define "mainstay.isFirstStart" -}}
{{ if and .Release.IsInstall (not .Values.existingCluster) (not (.Values.adopt).from) }}true{{ end }}
{{- end -}}

{{/* Not empty if an earlier installation has failed before the cluster answered. */}}
{{- define "mainstay.isUnfinished" -}}
{{ if lookup "v1" "ConfigMap" .Release.Namespace (printf "%s-founding" (include "mainstay.name" .)) }}true{{ end }}
{{- end -}}
