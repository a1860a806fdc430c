{{- /* Restores a backup to the volume of the first member, as a cluster of one. The others join it. */ -}}
{{- if and (include "mainstay.isFirstStart" .) (.Values.restore).from }}
{{- $restore := .Values.restore }}
{{- $first := printf "%s-0" (include "mainstay.name" .) }}
{{- $key := (.Values.encryption).keySecret }}
{{- $isLive := include "mainstay.isLive" . }}
{{- range until 7 }}
{{- $claim := printf "data-%s-%d" (include "mainstay.name" $) . }}
{{- if lookup "v1" "PersistentVolumeClaim" $.Release.Namespace $claim }}
{{- fail (printf "restore.from: the claim %s of an earlier release exists, and may have newer data than the backup. Install without restore.from to use it, or delete the claims: kubectl delete pvc --namespace %s --selector app.kubernetes.io/name=mainstay,app.kubernetes.io/instance=%s" $claim $.Release.Namespace $.Release.Name) }}
{{- end }}
{{- end }}
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: data-{{ $first }}
  labels:
    {{- include "mainstay.selector" . | nindent 4 }}
  annotations:
    {{- if $isLive }}
    helm.sh/hook: pre-install
    helm.sh/hook-weight: "-1"
    # The default would delete a claim that exists.
    helm.sh/hook-delete-policy: hook-failed
    {{- else }}
    # Argo CD runs hooks at every sync, and would delete a member's claim when the job fails on its data.
    argocd.argoproj.io/sync-wave: "-1"
    argocd.argoproj.io/sync-options: Prune=false,Delete=false
    # The claim leaves the manifests with existingCluster, which must not make the application out of sync.
    argocd.argoproj.io/compare-options: IgnoreExtraneous
    {{- end }}
spec:
  {{- include "mainstay.claim" . | nindent 2 }}
---
{{ include "mainstay.job" (dict "root" . "name" "restore" "hooks" (empty $isLive | ternary "" "pre-install") "retries" 0) }}
      containers:
        - name: restore
          {{- include "mainstay.container" . | nindent 10 }}
          command: [mainstay, restore, --data-dir=/var/lib/etcd/data]
          args:
            - {{ printf "--from=%s" $restore.from | quote }}
            - --name={{ $first }}
            - --initial-cluster={{ $first }}={{ include "mainstay.peerScheme" . }}://{{ $first }}.{{ include "mainstay.domain" . }}:2380
            {{- with $restore.at }}
            - {{ printf "--at=%s" . | quote }}
            - --users={{ $restore.users | default ($restore.exact | default false | ternary "old" "newest") }}
            {{- end }}
            {{- if $restore.exact }}
            - --exact
            {{- end }}
            {{- if or (.Values.backup).instanceCredentials (eq (toString (get (.Values.env | default dict) "ETCD_BACKUP_INSTANCE_CREDENTIALS")) "true") }}
            - --instance-credentials
            {{- end }}
            {{- if $restore.keySecret }}
            - --key-file=/etc/backup/key
            {{- end }}
            {{- if $key }}
            - --encryption-key-file=/etc/encryption/key
            {{- end }}
            {{- range $restore.flags }}
            - {{ quote . }}
            {{- end }}
          envFrom:
            {{- with $restore.secret | default (.Values.backup).secret }}
            - secretRef:
                name: {{ quote . }}
            {{- end }}
            {{- with .Values.envFrom }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          env:
            {{- include "mainstay.variables" .Values.env | trim | nindent 12 }}
          volumeMounts:
            - name: data
              mountPath: /var/lib/etcd
            - name: tmp
              mountPath: /tmp
            {{- if $restore.keySecret }}
            - name: backup-key
              mountPath: /etc/backup
              readOnly: true
            {{- end }}
            {{- if $key }}
            - name: encryption-key
              mountPath: /etc/encryption
              readOnly: true
            {{- end }}
            {{- with .Values.extraVolumeMounts }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
      volumes:
        - name: data
          persistentVolumeClaim:
            claimName: data-{{ $first }}
        - name: tmp
          emptyDir: {}
        {{- with $restore.keySecret }}
        - name: backup-key
          secret:
            secretName: {{ quote . }}
        {{- end }}
        {{- with $key }}
        - name: encryption-key
          secret:
            secretName: {{ quote . }}
        {{- end }}
        {{- with .Values.extraVolumes }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
{{- end }}
