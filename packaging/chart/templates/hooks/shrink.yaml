{{- /* Removes members from the cluster before their pods end, one after the other. If that fails, no pod is touched. */ -}}
{{- $name := include "mainstay.name" . }}
{{- $leaving := untilStep (int .Values.replicas) (int (include "mainstay.membersBefore" .)) 1 }}
{{- if and .Release.IsUpgrade $leaving }}
{{ include "mainstay.job" (dict "root" . "name" "shrink" "hooks" "pre-upgrade" "retries" 4 "seconds" 280) }}
      initContainers:
        {{- range reverse $leaving }}
        - name: remove-{{ . }}
          command: [mainstay, member, remove, {{ $name }}-{{ . }}, --yes, --if-exists, --timeout=30s]
          {{- include "mainstay.client" $ | nindent 10 }}
        {{- end }}
      containers:
        - name: check
          command: [mainstay, member, list, --timeout=30s]
          {{- include "mainstay.client" . | nindent 10 }}
      {{- include "mainstay.clientVolumes" . | nindent 6 }}
{{- end }}
