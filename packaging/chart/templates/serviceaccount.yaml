{{- /*
Helm makes ordinary objects after the job that restores a backup. So that job gets the same account as a hook, which is
deleted again. A lasting hook would not do: an upgrade could change it only by replacing it, which ends the pods' tokens.
*/ -}}
{{- if and (.Values.serviceAccount).create (not (include "mainstay.isCarried" (list . "ServiceAccount" (include "mainstay.serviceAccount" .)))) }}
{{- $restores := and (include "mainstay.isFirstStart" .) (.Values.restore).from (include "mainstay.isLive" .) }}
{{- $ordinary := dict "argocd.argoproj.io/sync-wave" "-2" }}
{{- $hook := dict "helm.sh/hook" "pre-install" "helm.sh/hook-weight" "-2" "helm.sh/hook-delete-policy" "before-hook-creation,hook-succeeded" }}
{{- range $annotations := empty $restores | ternary (list $ordinary) (list $ordinary $hook) }}
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ include "mainstay.serviceAccount" $ }}
  labels:
    {{- include "mainstay.labels" $ | nindent 4 }}
  annotations:
    {{- merge $annotations ($.Values.serviceAccount.annotations | default dict) | toYaml | nindent 4 }}
{{- end }}
{{- end }}
