{{/* What the pods of members and of jobs have in common. */}}

{{- define "mainstay.pod" -}}
{{- $adopted := include "mainstay.adopted" . | fromJson -}}
# Variables of services whose names begin with "etcd" would be taken for settings.
enableServiceLinks: false
automountServiceAccountToken: {{ dig "automount" false $adopted | toJson }}
{{- /* Kubernetes would fill an empty name with the earlier one, whose account this upgrade may delete. */}}
{{- $hadAccount := include "mainstay.setBefore" . | fromJson | dig "spec" "template" "spec" "serviceAccountName" "" }}
{{- with include "mainstay.serviceAccount" . | default (and $hadAccount "default") }}
serviceAccountName: {{ quote . }}
{{- end }}
{{- with .Values.priorityClassName | default $adopted.priorityClassName }}
priorityClassName: {{ quote . }}
{{- end }}
{{- with .Values.imagePullSecrets | default $adopted.imagePullSecrets }}
imagePullSecrets:
  {{- toYaml . | nindent 2 }}
{{- end }}
{{- $own := dict "runAsUser" 65532 "runAsGroup" 65532 "fsGroup" 65532 "fsGroupChangePolicy" "OnRootMismatch" }}
{{- $context := dict "runAsNonRoot" true "seccompProfile" (dict "type" "RuntimeDefault") }}
{{- /* OpenShift assigns the ids itself, so a context of the user's replaces ours. */}}
{{- range $field, $value := .Values.podSecurityContext | default $adopted.securityContext | default $own }}
{{- $_ := set $context $field $value }}
{{- end }}
securityContext:
  {{- toYaml $context | nindent 2 }}
{{- with .Values.nodeSelector | default $adopted.nodeSelector }}
nodeSelector:
  {{- toYaml . | nindent 2 }}
{{- end }}
{{- with .Values.tolerations | default $adopted.tolerations }}
tolerations:
  {{- toYaml . | nindent 2 }}
{{- end }}
{{- end -}}

{{/* The name of the pods' service account; empty for the default. */}}
{{- define "mainstay.serviceAccount" -}}
{{ or .Values.serviceAccountName (and (.Values.serviceAccount).create (include "mainstay.name" .)) (include "mainstay.adopted" . | fromJson).serviceAccountName "" }}
{{- end -}}

{{- define "mainstay.container" -}}
{{- $adopted := include "mainstay.adopted" . | fromJson -}}
image: "{{ .Values.image.repository }}:{{ include "mainstay.text" (.Values.image.tag | default .Chart.AppVersion) }}{{ with .Values.image.digest }}@{{ . }}{{ end }}"
imagePullPolicy: {{ .Values.image.pullPolicy }}
{{- /* Full backups pass through /tmp, and a pod that exceeds this limit is evicted. */}}
{{- if and (.Values.backup).to ($adopted.resources).limits }}{{ $_ := unset $adopted.resources.limits "ephemeral-storage" }}{{ end }}
{{- with .Values.resources | default $adopted.resources }}
resources:
  {{- toYaml . | nindent 2 }}
{{- end }}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities:
    drop: [ALL]
{{- end -}}

{{/* A value as text. Helm reads all numbers as floats, and would print a large one as 8.589934592e+09. */}}
{{- define "mainstay.text" -}}
{{ if kindIs "string" . }}{{ . }}{{ else if not (kindIs "invalid" .) }}{{ toJson . }}{{ end }}
{{- end -}}

{{/* Joins two lists of volumes or of mounts, as JSON. An item of the second replaces one of the first with its name or path. */}}
{{- define "mainstay.replacing" -}}
{{- $own := last . | default list -}}
{{- $taken := list -}}
{{- range $own }}{{ $taken = append $taken (clean (.mountPath | default .name)) }}{{ end -}}
{{- $kept := list -}}
{{- range first . }}{{ if not (has (clean (.mountPath | default .name)) $taken) }}{{ $kept = append $kept . }}{{ end }}{{ end -}}
{{- concat $kept $own | default list | toJson -}}
{{- end -}}

{{/* The items of `env` for a dictionary of variables. */}}
{{- define "mainstay.variables" -}}
{{- range $name, $value := . }}
- name: {{ quote $name }}
  {{- if kindIs "map" $value }}
  {{- toYaml $value | nindent 2 }}
  {{- else }}
  value: {{ include "mainstay.text" $value | quote }}
  {{- end }}
{{- end }}
{{- end -}}

{{- define "mainstay.claim" -}}
accessModes: [ReadWriteOnce]
{{- with .Values.storage.className }}
storageClassName: {{ quote . }}
{{- end }}
resources:
  requests:
    storage: {{ include "mainstay.sizeBefore" . | default (include "mainstay.text" .Values.storage.size) | quote }}
{{- end -}}

{{/* The size of new claims in the running StatefulSet, which Kubernetes does not allow to change. */}}
{{- define "mainstay.sizeBefore" -}}
{{- with include "mainstay.setBefore" . | fromJson | dig "spec" "volumeClaimTemplates" list }}{{ (first .).spec.resources.requests.storage }}{{ end -}}
{{- end -}}

{{/* A job up to its containers. Takes the root context, a name, the hooks that run it, and `retries`. Without hooks, it
runs once, and Argo CD waits for it before it makes the members. */}}
{{- define "mainstay.job" -}}
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ include "mainstay.name" .root }}-{{ .name }}
  labels:
    {{- include "mainstay.labels" .root | nindent 4 }}
  annotations:
    {{- if .hooks }}
    helm.sh/hook: {{ .hooks }}
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
    {{- else }}
    argocd.argoproj.io/sync-wave: "-1"
    {{- end }}
spec:
  backoffLimit: {{ .retries }}
  {{- with .seconds }}
  activeDeadlineSeconds: {{ . }}
  {{- end }}
  template:
    metadata:
      labels:
        {{- /* The services must not select this pod. */}}
        {{- $labels := include "mainstay.jobSelector" .root | fromYaml }}
        {{- /* The NetworkPolicy of an adopted release admits clients by this label. */}}
        {{- if (.root.Values.adopt).from }}{{ $_ := set $labels (printf "%s-client" (include "mainstay.name" .root)) "true" }}{{ end }}
        {{- merge $labels (.root.Values.podLabels | default dict) | toYaml | nindent 8 }}
      {{- with .root.Values.podAnnotations }}
      annotations:
        {{- toYaml . | nindent 8 }}
      {{- end }}
    spec:
      restartPolicy: Never
      {{- include "mainstay.pod" .root | nindent 6 }}
      {{- with (.root.Values.affinity).nodeAffinity }}
      affinity:
        nodeAffinity:
          {{- toYaml . | nindent 10 }}
      {{- end }}
{{- end -}}

{{- define "mainstay.jobSelector" -}}
app.kubernetes.io/name: mainstay-job
app.kubernetes.io/instance: {{ .Release.Name }}
{{- end -}}

{{/* The Secret with which jobs administer the cluster; empty without TLS. */}}
{{- define "mainstay.adminSecret" -}}
{{- if or (include "mainstay.generates" .) (.Values.tls.certManager).issuerRef -}}
{{ include "mainstay.name" . }}-user-root
{{- else -}}
{{ .Values.tls.secret | default .Values.tls.clientSecret }}
{{- end -}}
{{- end -}}

{{/* A container of a job that is a client of the cluster, without its name and command. */}}
{{- define "mainstay.client" -}}
{{- $adopted := include "mainstay.adopted" . | fromJson -}}
{{ include "mainstay.container" . }}
env:
  - name: ETCDCTL_ENDPOINTS
    value: {{ include "mainstay.endpoints" . }}
  {{- if include "mainstay.adminSecret" . }}
  - name: ETCDCTL_CACERT
    value: /etc/tls/ca.crt
  - name: ETCDCTL_CERT
    value: /etc/tls/tls.crt
  - name: ETCDCTL_KEY
    value: /etc/tls/tls.key
  {{- end }}
  {{- with $adopted.client }}
  {{- include "mainstay.variables" . | trim | nindent 2 }}
  {{- end }}
volumeMounts:
  {{- with $adopted.mounts }}
  {{- toYaml . | nindent 2 }}
  {{- end }}
  - name: tmp
    mountPath: /tmp
  {{- if include "mainstay.adminSecret" . }}
  - name: tls
    mountPath: /etc/tls
    readOnly: true
  {{- end }}
{{- end -}}

{{- define "mainstay.clientVolumes" -}}
{{- $adopted := include "mainstay.adopted" . | fromJson -}}
volumes:
  {{- with $adopted.volumes }}
  {{- toYaml . | nindent 2 }}
  {{- end }}
  - name: tmp
    emptyDir: {}
  {{- with include "mainstay.adminSecret" . }}
  - name: tls
    secret:
      secretName: {{ quote . }}
  {{- end }}
{{- end -}}

{{/* The command that sets an entry of `quotas`. It removes the limits that the entry does not name. */}}
{{- define "mainstay.quotaCommand" -}}
{{- $words := list "mainstay" "quota" "set" "--timeout=30s" -}}
{{- $flags := dict "bytes" "bytes" "keys" "keys" "writeRate" "write-rate" -}}
{{- if hasKey . "user" }}{{ $flags = dict "leases" "leases" "watches" "watches" }}{{ end -}}
{{- range $field, $flag := $flags -}}
{{- $amount := hasKey $ $field | ternary (get $ $field) "none" -}}
{{- /* Helm would print a million as 1e+06. */ -}}
{{- $words = append $words (printf "--%s=%v" $flag (kindIs "string" $amount | ternary $amount (int64 $amount))) -}}
{{- end -}}
{{- /* Kubernetes would expand $(NAME). */ -}}
{{- if hasKey . "user" -}}
{{- $words = append $words (printf "--for-user=%s" (replace "$" "$$" .user)) -}}
{{- else -}}
{{- $words = concat $words (list (printf "--each=%t" (.each | default false)) "--" (replace "$" "$$" .prefix)) -}}
{{- end -}}
{{- toJson $words -}}
{{- end -}}
