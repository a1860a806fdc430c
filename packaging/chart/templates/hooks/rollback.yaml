{{- /*
Helm runs this job when it rolls back to this revision, and touches no pod if it fails. It is rendered now, so it learns
only from the ConfigMap whether the release has grown since. That check asks no member, because a rollback may be the
repair of the only one. The image has no shell: `--check-config` fails if the variable exists, and prints it.

Pods are replaced from the last to the first. After a failed upgrade the last one is down, so only that one must be able to stop.
*/ -}}
{{- $name := include "mainstay.name" . }}
{{- $checksStop := and (ge (int .Values.replicas) 3) (not .Values.skipStopCheck) }}
{{- if include "mainstay.isLive" . }}
{{ include "mainstay.job" (dict "root" . "name" "rollback" "hooks" "pre-rollback" "retries" 1 "seconds" 280) }}
      {{ ternary "initContainers" "containers" $checksStop }}:
        - name: replicas
          command: [mainstay, server, --check-config]
          {{- include "mainstay.container" . | nindent 10 }}
          env:
            - name: ETCD_ROLLBACK_REFUSED
              valueFrom:
                configMapKeyRef: {name: {{ $name }}, key: ROLLBACK_TO_{{ .Values.replicas }}, optional: true}
      {{- if $checksStop }}
      containers:
        - name: stop-check
          command: [mainstay, member, ok-to-stop, {{ $name }}-{{ sub .Values.replicas 1 }}, --timeout=10s]
          {{- include "mainstay.client" . | nindent 10 }}
      {{- include "mainstay.clientVolumes" . | nindent 6 }}
      {{- end }}
{{- end }}
