{{- /* The objects that carry over whole, with the values that apply to them. */ -}}
{{- $name := include "mainstay.name" . }}
{{- range $key, $object := include "mainstay.carried" . | fromJson }}
{{- if not (hasPrefix "StatefulSet/" $key) }}
{{- $annotations := dict }}

{{- if eq $key (print "Service/" $name) }}
{{- $annotations = ($.Values.service).annotations }}
{{- with ($.Values.service).type }}
{{- /* The other fields may be invalid for another type. */}}
{{- if ne . $object.spec.type }}
{{- $ports := list }}
{{- range $object.spec.ports }}{{ $ports = append $ports (omit . "nodePort") }}{{ end }}
{{- $_ := set $object "spec" (dict "type" . "selector" $object.spec.selector "ports" $ports) }}
{{- end }}
{{- end }}
{{- range $field, $value := ($.Values.service).spec }}{{ $_ := set $object.spec $field $value }}{{ end }}

{{- else if eq $key (print "ServiceAccount/" (include "mainstay.serviceAccount" $)) }}
{{- $annotations = ($.Values.serviceAccount).annotations }}

{{- else if and (eq $key (print "NetworkPolicy/" $name)) ($.Values.networkPolicy).metrics }}
{{- $rule := dict "from" $.Values.networkPolicy.metrics "ports" (list (dict "port" "metrics")) }}
{{- $_ := set .spec "ingress" (append (.spec.ingress | default list) $rule) }}
{{- end }}
---
{{ set $object "metadata" (dict
  "name" (base $key)
  "labels" (merge (include "mainstay.labels" $ | fromYaml) (.metadata.labels | default dict))
  "annotations" (merge dict ($annotations | default dict) (.metadata.annotations | default dict))
) | toYaml }}
{{- end }}
{{- end }}
