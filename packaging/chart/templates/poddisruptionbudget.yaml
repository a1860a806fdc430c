{{- if and (gt (int .Values.replicas) 1) (not (include "mainstay.isCarried" (list . "PodDisruptionBudget" (include "mainstay.name" .)))) }}
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ include "mainstay.name" . }}
  labels:
    {{- include "mainstay.labels" . | nindent 4 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      {{- include "mainstay.selector" . | nindent 6 }}
{{- end }}
