{{/* Keeps members on separate nodes and in separate zones, where there are enough of them. */}}
{{- define "mainstay.placement" -}}
{{- $adopted := include "mainstay.adopted" . | fromJson -}}
{{- $members := dict "matchLabels" (include "mainstay.selector" . | fromYaml) -}}
{{- $affinity := deepCopy (.Values.affinity | default $adopted.affinity | default dict) -}}
{{- if not (hasKey $affinity "podAntiAffinity") -}}
{{- $term := dict "weight" 100 "podAffinityTerm" (dict "topologyKey" "kubernetes.io/hostname" "labelSelector" $members) -}}
{{- $_ := set $affinity "podAntiAffinity" (dict "preferredDuringSchedulingIgnoredDuringExecution" (list $term)) -}}
{{- end -}}
{{- $overZones := dict "maxSkew" 1 "topologyKey" "topology.kubernetes.io/zone" "whenUnsatisfiable" "ScheduleAnyway" -}}
affinity:
  {{- toYaml $affinity | nindent 2 }}
topologySpreadConstraints:
  {{- if and $adopted.topologySpreadConstraints (not .Values.topologySpreadConstraints) }}
  {{- toYaml $adopted.topologySpreadConstraints | nindent 2 }}
  {{- else }}
  {{- range .Values.topologySpreadConstraints | default (list $overZones) }}
  - {{ hasKey . "labelSelector" | ternary . (set (deepCopy .) "labelSelector" $members) | toYaml | indent 4 | trim }}
  {{- end }}
  {{- end }}
{{- end -}}
