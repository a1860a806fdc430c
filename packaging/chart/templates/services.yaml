{{- if not (include "mainstay.isCarried" (list . "Service" (include "mainstay.name" .))) }}
apiVersion: v1
kind: Service
metadata:
  name: {{ include "mainstay.name" . }}
  labels:
    {{- include "mainstay.labels" . | nindent 4 }}
  {{- with (.Values.service).annotations }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  {{- with (.Values.service).type }}
  type: {{ . }}
  {{- end }}
  {{- with (.Values.service).spec }}
  {{- toYaml . | nindent 2 }}
  {{- end }}
  selector:
    {{- include "mainstay.selector" . | nindent 4 }}
  ports:
    - name: client
      port: 2379
      targetPort: client
{{- end }}
{{- if not (include "mainstay.isCarried" (list . "Service" (include "mainstay.membersService" .))) }}
---
# Gives each pod a name. Members find each other by it before they are ready.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "mainstay.membersService" . }}
  labels:
    {{- include "mainstay.labels" . | nindent 4 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    {{- include "mainstay.selector" . | nindent 4 }}
  ports:
    - name: client
      port: 2379
      targetPort: client
    - name: peer
      port: 2380
      targetPort: peer
    - name: metrics
      port: {{ include "mainstay.metricsPort" . }}
      targetPort: metrics
{{- end }}
