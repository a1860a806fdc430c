{{- /*
Pods may make a new cluster only while the ConfigMap RELEASE-mainstay-founding exists: from just before the installation
until the cluster has answered. Even then, each must first hear from all others that they have no data.

A hook cannot delete anything, but Helm deletes a hook's own object. So the same ConfigMap is a hook twice.
*/ -}}
{{- $name := printf "%s-founding" (include "mainstay.name" .) }}
{{- if and (include "mainstay.isFirstStart" .) (not (.Values.restore).from) }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}
  labels:
    {{- include "mainstay.labels" . | nindent 4 }}
  annotations:
    helm.sh/hook: pre-install
    helm.sh/hook-delete-policy: before-hook-creation
data:
  ETCD_JOIN: ""
  ETCD_INITIAL_CLUSTER: {{ include "mainstay.cluster" . }}
---
{{- end }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}
  labels:
    {{- include "mainstay.labels" . | nindent 4 }}
  annotations:
    helm.sh/hook: post-install,post-upgrade,post-delete
    # After the job that waits for the cluster.
    helm.sh/hook-weight: "1"
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
