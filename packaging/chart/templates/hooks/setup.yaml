{{- /* Waits until the cluster answers, sets limits, and enables authentication. The image has no shell, so each step is a container. */ -}}
{{- $wait := list "etcdctl" "member" "list" "--dial-timeout=1m" "--command-timeout=1m" | toJson }}
{{- if or (and .Release.IsInstall (include "mainstay.isLive" .)) (include "mainstay.isUnfinished" .) (include "mainstay.hasAuth" .) .Values.quotas }}
{{ include "mainstay.job" (dict "root" . "name" "setup" "hooks" "post-install,post-upgrade" "retries" 10) }}
      {{- if or (include "mainstay.hasAuth" .) .Values.quotas }}
      initContainers:
        - name: wait
          command: {{ $wait }}
          {{- include "mainstay.client" . | nindent 10 }}
      {{- end }}
      {{- range $index, $quota := .Values.quotas }}
        - name: quota-{{ $index }}
          command: {{ include "mainstay.quotaCommand" $quota }}
          {{- include "mainstay.client" $ | nindent 10 }}
      {{- end }}
      {{- if include "mainstay.hasAuth" . }}
        # Unlike `etcdctl user add`, `cert user` accepts a user that exists. The certificate that it makes is not used.
        - name: scratch-authority
          command: [mainstay, cert, init, --dir=/tmp/unused, --overwrite]
          {{- include "mainstay.client" . | nindent 10 }}
        - name: add-root
          command: [mainstay, cert, user, root, --role=root, --dir=/tmp/unused, --overwrite, --timeout=30s]
          {{- include "mainstay.client" . | nindent 10 }}
      containers:
        - name: enable
          command: [etcdctl, auth, enable, --dial-timeout=30s, --command-timeout=30s]
          {{- include "mainstay.client" . | nindent 10 }}
      {{- else }}
      containers:
        - name: {{ if .Values.quotas }}done{{ else }}wait{{ end }}
          command: {{ $wait }}
          {{- include "mainstay.client" . | nindent 10 }}
      {{- end }}
      {{- include "mainstay.clientVolumes" . | nindent 6 }}
{{- end }}
