{{- /*
With `podManagementPolicy: Parallel`, a rolling update does not wait for pods with lower numbers, so it would stop a second
member while one is down. If this job fails, no pod is touched. Hooks run in the order of their names, so it follows `shrink`.
*/ -}}
{{- $name := include "mainstay.name" . }}
{{- $staying := min .Values.replicas (include "mainstay.membersBefore" .) | int }}
{{- if and .Release.IsUpgrade (ge $staying 3) (not .Values.skipStopCheck) (not (include "mainstay.isUnfinished" .)) }}
{{ include "mainstay.job" (dict "root" . "name" "stop-check" "hooks" "pre-upgrade" "retries" 2 "seconds" 280) }}
      {{- /* These run one after the other, so the pod requests the resources of only one container. */}}
      initContainers:
        {{- range until $staying }}
        {{- if eq (add1 .) (int64 $staying) }}
      containers:
        {{- end }}
        - name: member-{{ . }}
          command: [mainstay, member, ok-to-stop, {{ $name }}-{{ . }}, --timeout=10s]
          {{- include "mainstay.client" $ | nindent 10 }}
        {{- end }}
      {{- include "mainstay.clientVolumes" . | nindent 6 }}
{{- end }}
