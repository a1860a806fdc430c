{{- if or (.Values.networkPolicy).enabled (include "mainstay.isSecure" .) }}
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
    {{- if not (.Values.networkPolicy).enabled }}
    # A policy closes what it does not name. The single ports are for networks that know no ranges.
    - ports: [{port: 2379}, {port: 2381}, {port: 1, endPort: 2378}, {port: 2382, endPort: 65535}, {protocol: UDP}]
    {{- else }}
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
{{- end }}
