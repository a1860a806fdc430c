{{- $name := include "mainstay.name" . }}
{{- $secrets := include "mainstay.secrets" . | fromYaml }}
{{- $env := .Values.env | default dict }}
{{- $adopted := include "mainstay.adopted" . | fromJson }}
{{- $carried := get (include "mainstay.carried" . | fromJson) (print "StatefulSet/" $name) | default dict }}
{{- $settings := merge (include "mainstay.settings" . | fromYaml) ($adopted.env | default dict) ($adopted.client | default dict) }}
{{- /* Its retention is a time, whatever the adopted mode was. */}}
{{- if (.Values.autoMaintenance).enabled }}
{{- $_ := unset $settings "ETCD_AUTO_COMPACTION_MODE" }}
{{- end }}
{{- range keys $env }}
{{- $_ := unset $settings . }}
{{- end -}}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
  labels:
    {{- merge (include "mainstay.labels" . | fromYaml) (dig "metadata" "labels" dict $carried) | toYaml | nindent 4 }}
  {{- with $adopted }}
  annotations:
    mainstay/adopted: {{ toJson . | quote }}
    {{- if not (include "mainstay.isLive" $) }}
    mainstay/not-compared: {{ include "mainstay.notCompared" $ | quote }}
    {{- end }}
    {{- with ($carried.metadata).annotations }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
  {{- end }}
spec:
  {{- with omit ($carried.spec | default dict) "template" }}
  {{- toYaml . | nindent 2 }}
  {{- end }}
  replicas: {{ .Values.replicas }}
  serviceName: {{ include "mainstay.membersService" . }}
  # A new cluster needs all its members before the first one is ready.
  podManagementPolicy: {{ $adopted.policy | default "Parallel" }}
  selector:
    matchLabels:
      {{- include "mainstay.selector" . | nindent 6 }}
  template:
    metadata:
      labels:
        {{- merge (include "mainstay.labels" . | fromYaml) (.Values.podLabels | default dict) ($adopted.labels | default dict) | toYaml | nindent 8 }}
      {{- with merge dict (.Values.podAnnotations | default dict) (dig "spec" "template" "metadata" "annotations" dict $carried) }}
      annotations:
        {{- toYaml . | nindent 8 }}
      {{- end }}
    spec:
      {{- include "mainstay.pod" . | nindent 6 }}
      {{- with dig "spec" "template" "spec" dict $carried }}
      {{- toYaml . | nindent 6 }}
      {{- end }}
      {{- if include "mainstay.generates" . }}
      # Helm cannot write the organization that marks a member. Only this container sees the authority's key.
      initContainers:
        - name: certificate
          {{- include "mainstay.container" . | nindent 10 }}
          command: [mainstay, cert, member, --dir=/certs, --days=3650, --overwrite]
          args: {{ concat (list "$(POD)" (printf "$(POD).%s" (include "mainstay.domain" .)) "$(ADDRESS)") (include "mainstay.serviceHosts" . | fromJsonArray) | toJson }}
          env:
            - name: POD
              valueFrom:
                fieldRef:
                  fieldPath: metadata.name
            - name: ADDRESS
              valueFrom:
                fieldRef:
                  fieldPath: status.podIP
          volumeMounts:
            - name: member-tls
              mountPath: /certs
            {{- range list "ca.crt" "ca.key" }}
            - name: authority
              mountPath: /certs/{{ . }}
              subPath: {{ . }}
              readOnly: true
            {{- end }}
      {{- end }}
      containers:
        - name: etcd
          {{- include "mainstay.container" . | nindent 10 }}
          command: [etcd]
          # These are read at each start, and later ones take precedence.
          envFrom:
            - configMapRef:
                name: {{ $name }}
            - configMapRef:
                name: {{ $name }}-founding
                optional: true
            {{- with (.Values.backup).secret }}
            - secretRef:
                name: {{ quote . }}
            {{- end }}
            {{- with .Values.envFrom | default $adopted.envFrom }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          env:
            - name: ETCD_NAME
              valueFrom:
                fieldRef:
                  fieldPath: metadata.name
            {{- include "mainstay.variables" $settings | trim | nindent 12 }}
            {{- if not (hasKey $env "ETCD_ZONE") }}
            # Kubernetes 1.35 and later copy this label from the node. Without it, the member has no zone.
            - name: ETCD_ZONE
              valueFrom:
                fieldRef:
                  fieldPath: metadata.labels['topology.kubernetes.io/zone']
            {{- end }}
            {{- include "mainstay.variables" $env | trim | nindent 12 }}
          ports:
            - name: client
              containerPort: 2379
            - name: peer
              containerPort: 2380
            - name: metrics
              containerPort: {{ include "mainstay.metricsPort" . }}
          # A member that waits for its quorum is alive. Before that, it may copy a large database from another one,
          # so it has half an hour.
          startupProbe:
            httpGet: &live
              path: /livez
              port: metrics
            failureThreshold: 360
            periodSeconds: 5
            timeoutSeconds: 15
          livenessProbe:
            httpGet: *live
            failureThreshold: 6
            periodSeconds: 10
            timeoutSeconds: 15
          readinessProbe:
            httpGet:
              path: /readyz
              port: metrics
            periodSeconds: 5
            timeoutSeconds: 15
          volumeMounts:
            - name: data
              mountPath: /var/lib/etcd
            - name: tmp
              mountPath: /tmp
            {{- if include "mainstay.generates" . }}
            - name: member-tls
              mountPath: /etc/tls/member
              readOnly: true
            - name: authority
              mountPath: /etc/tls/member/ca.crt
              subPath: ca.crt
              readOnly: true
            {{- end }}
            {{- range $volume, $secret := $secrets }}
            - name: {{ $volume }}
              mountPath: {{ last $secret }}
              readOnly: true
            {{- end }}
            {{- with include "mainstay.replacing" (list $adopted.mounts .Values.extraVolumeMounts) | fromJsonArray }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
        {{- with .Values.extraContainers }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      volumes:
        # Full backups pass through it.
        - name: tmp
          emptyDir: {}
        {{- if include "mainstay.generates" . }}
        - name: member-tls
          emptyDir:
            medium: Memory
        - name: authority
          secret:
            secretName: {{ $name }}-authority
        {{- end }}
        {{- range $volume, $secret := $secrets }}
        - name: {{ $volume }}
          secret:
            secretName: {{ first $secret | quote }}
        {{- end }}
        {{- with include "mainstay.replacing" (list $adopted.volumes .Values.extraVolumes) | fromJsonArray }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      {{- include "mainstay.placement" . | nindent 6 }}
  volumeClaimTemplates:
    {{- with $adopted.claims }}
    {{- toYaml . | nindent 4 }}
    {{- else }}
    - metadata:
        name: data
      spec:
        {{- include "mainstay.claim" . | nindent 8 }}
    {{- end }}
