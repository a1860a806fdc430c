# A pod without data joins the others, or has them replace it. It never makes a cluster.
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "mainstay.name" . }}
  labels:
    {{- include "mainstay.labels" . | nindent 4 }}
  annotations:
    mainstay/members: {{ quote .Values.replicas }}
data:
  ETCD_JOIN: {{ include "mainstay.endpoints" . }}
