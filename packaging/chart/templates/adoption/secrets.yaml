{{- /* Helm would delete the password and the keys that Bitnami's chart has made, unless this chart has them too. */ -}}
{{- $adopted := include "mainstay.adopted" . | fromJson }}
{{- $names := list }}
{{- range $adopted.volumes }}
{{- $names = append $names (.secret).secretName }}
{{- range (.projected).sources }}
{{- $names = append $names (.secret).name }}
{{- end }}
{{- end }}
{{- range $names | compact | uniq }}
{{- $secret := lookup "v1" "Secret" $.Release.Namespace . }}
{{- $isOfRelease := eq (dig "metadata" "annotations" "meta.helm.sh/release-name" "" $secret) $.Release.Name }}
{{- /* A parent chart's Secret has another name in this label, and stays the parent's. */}}
{{- if and $isOfRelease (or $.Chart.IsRoot (eq (dig "metadata" "labels" "app.kubernetes.io/name" "" $secret) (get $adopted.selector "app.kubernetes.io/name"))) }}
{{- $own := include "mainstay.ownMetadata" $secret.metadata | fromJson }}
---
apiVersion: v1
kind: Secret
metadata:
  name: {{ . }}
  labels:
    {{- merge (include "mainstay.labels" $ | fromYaml) $own.labels | toYaml | nindent 4 }}
  annotations:
    {{- set $own.annotations "helm.sh/resource-policy" "keep" | toYaml | nindent 4 }}
{{- with $secret.immutable }}
immutable: true
{{- end }}
type: {{ $secret.type }}
data:
  {{- toYaml $secret.data | nindent 2 }}
{{- end }}
{{- end }}
