{{- if (.Values.networkPolicy).enabled }}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ include "mainstay.name" . }}
  labels:
    {{- include "mainstay.labels" . | nindent 4 }}
spec:
  podSelector:
    matchLabels:
      {{- include "mainstay.selector" . | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
    - ports: [{port: 2379}, {port: 2380}]
      from:
        - podSelector:
            matchLabels:
              {{- include "mainstay.selector" . | nindent 14 }}
    - ports: [{port: 2379}]
      from:
        - podSelector:
            matchLabels:
              {{- include "mainstay.jobSelector" . | nindent 14 }}
        {{- with .Values.networkPolicy.clients }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
    {{- /* An empty `from` would allow everybody. */}}
    {{- with .Values.networkPolicy.metrics }}
    - ports: [{port: {{ include "mainstay.metricsPort" $ }}}]
      from:
        {{- toYaml . | nindent 8 }}
    {{- end }}
{{- end }}
