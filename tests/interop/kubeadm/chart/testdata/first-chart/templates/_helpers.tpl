{{- define "mainstay.name" -}}
{{- printf "%s-mainstay" .Release.Name | trunc 50 | trimSuffix "-" -}}
{{- end -}}

{{- define "mainstay.selector" -}}
app.kubernetes.io/name: mainstay
app.kubernetes.io/instance: {{ .Release.Name }}
{{- end -}}

{{- define "mainstay.labels" -}}
{{ include "mainstay.selector" . }}
app.kubernetes.io/version: {{ .Chart.AppVersion | quote }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
{{- end -}}

{{/* The domain below which each pod has a name. */}}
{{- define "mainstay.domain" -}}
{{ include "mainstay.name" . }}-members.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end -}}

{{- define "mainstay.peerScheme" -}}
{{ if .Values.tls.peerSecret }}https{{ else }}http{{ end }}
{{- end -}}

{{- define "mainstay.clientScheme" -}}
{{ if .Values.tls.clientSecret }}https{{ else }}http{{ end }}
{{- end -}}

{{- define "mainstay.cluster" -}}
{{- $members := list -}}
{{- range $i := until (int .Values.replicas) -}}
{{- $pod := printf "%s-%d" (include "mainstay.name" $) $i -}}
{{- $members = append $members (printf "%s=%s://%s.%s:2380" $pod (include "mainstay.peerScheme" $) $pod (include "mainstay.domain" $)) -}}
{{- end -}}
{{- join "," $members -}}
{{- end -}}
