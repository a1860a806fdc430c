# A pod without data joins the others, or has them replace it. It never makes a cluster.
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "mainstay.name" . }}
  labels:
    {{- include "mainstay.labels" . | nindent 4 }}
  annotations:
    mainstay/members: {{ quote .Values.replicas }}
    {{- if include "mainstay.isSecure" . }}
    mainstay/secure-defaults: "true"
    {{- end }}
data:
  ETCD_JOIN: {{ include "mainstay.endpoints" . }}
  {{- /* Here, any other variable of this name takes precedence. */}}
  {{- if (include "mainstay.defaults" . | fromJson).compacts }}
  ETCD_AUTO_COMPACTION_RETENTION: 1h
  {{- end }}
  {{- /* For the job `rollback` of earlier revisions. */}}
  {{- range untilStep 1 (int .Values.replicas) 1 }}
  ROLLBACK_TO_{{ . }}: this rollback would stop members without removing them. First run helm upgrade with replicas={{ . }}
  {{- end }}
