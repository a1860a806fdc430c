{{- /*
Pods may make a new cluster only while the ConfigMap RELEASE-mainstay-founding says so: from just before the installation
until the cluster has answered. Even then, each must first hear from all others that they have no data.

A hook cannot delete anything, but Helm deletes a hook's own object. So the same ConfigMap is a hook twice. Tools that only
render the chart would keep one of the two. They get a plain object, which existingCluster empties.
*/ -}}
{{- $name := printf "%s-founding" (include "mainstay.name" .) }}
{{- $founds := and (include "mainstay.isFirstStart" .) (not (.Values.restore).from) }}
{{- $isLive := include "mainstay.isLive" . }}
{{- if or $founds (not $isLive) }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}
  labels:
    {{- include "mainstay.labels" . | nindent 4 }}
  {{- if $isLive }}
  annotations:
    helm.sh/hook: pre-install
    helm.sh/hook-delete-policy: before-hook-creation
  {{- end }}
{{- if $founds }}
data:
  ETCD_JOIN: ""
  ETCD_INITIAL_CLUSTER: {{ include "mainstay.cluster" . }}
{{- end }}
{{- end }}
{{- if $isLive }}
---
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
{{- end }}
