apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ include "mainstay.name" . }}
  labels:
    {{- include "mainstay.labels" . | nindent 4 }}
spec:
  replicas: {{ .Values.replicas }}
  serviceName: {{ include "mainstay.name" . }}-members
  # A new cluster needs a majority of its members before the first one is ready.
  podManagementPolicy: Parallel
  selector:
    matchLabels:
      {{- include "mainstay.selector" . | nindent 6 }}
  template:
    metadata:
      labels:
        {{- include "mainstay.labels" . | nindent 8 }}
    spec:
      # Variables of services whose names begin with "etcd" would be taken for settings.
      enableServiceLinks: false
      {{- with .Values.imagePullSecrets }}
      imagePullSecrets:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile:
          type: RuntimeDefault
      containers:
        - name: etcd
          image: "{{ .Values.image.repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}"
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          command: [etcd]
          env:
            - name: ETCD_NAME
              valueFrom:
                fieldRef:
                  fieldPath: metadata.name
            - name: ETCD_DATA_DIR
              value: /var/lib/etcd/data
            - name: ETCD_INITIAL_CLUSTER
              value: {{ include "mainstay.cluster" . }}
            - name: ETCD_INITIAL_CLUSTER_TOKEN
              value: {{ printf "%s/%s" .Release.Namespace (include "mainstay.name" .) }}
            - name: ETCD_LISTEN_PEER_URLS
              value: {{ include "mainstay.peerScheme" . }}://0.0.0.0:2380
            - name: ETCD_INITIAL_ADVERTISE_PEER_URLS
              value: {{ include "mainstay.peerScheme" . }}://$(ETCD_NAME).{{ include "mainstay.domain" . }}:2380
            - name: ETCD_LISTEN_CLIENT_URLS
              value: {{ include "mainstay.clientScheme" . }}://0.0.0.0:2379
            - name: ETCD_ADVERTISE_CLIENT_URLS
              value: {{ include "mainstay.clientScheme" . }}://$(ETCD_NAME).{{ include "mainstay.domain" . }}:2379
            - name: ETCD_LISTEN_METRICS_URLS
              value: http://0.0.0.0:2381
            {{- if .Values.tls.clientSecret }}
            - name: ETCD_CERT_FILE
              value: /etc/tls/client/tls.crt
            - name: ETCD_KEY_FILE
              value: /etc/tls/client/tls.key
            - name: ETCD_TRUSTED_CA_FILE
              value: /etc/tls/client/ca.crt
            - name: ETCD_CLIENT_CERT_AUTH
              value: "true"
            # For `mainstay` in this container.
            - name: MAINSTAY_ENDPOINTS
              value: https://$(ETCD_NAME).{{ include "mainstay.domain" . }}:2379
            - name: MAINSTAY_CACERT
              value: /etc/tls/client/ca.crt
            - name: MAINSTAY_CERT
              value: /etc/tls/client/tls.crt
            - name: MAINSTAY_KEY
              value: /etc/tls/client/tls.key
            {{- end }}
            {{- if .Values.tls.peerSecret }}
            - name: ETCD_PEER_CERT_FILE
              value: /etc/tls/peer/tls.crt
            - name: ETCD_PEER_KEY_FILE
              value: /etc/tls/peer/tls.key
            - name: ETCD_PEER_TRUSTED_CA_FILE
              value: /etc/tls/peer/ca.crt
            - name: ETCD_PEER_CLIENT_CERT_AUTH
              value: "true"
            {{- end }}
            {{- range $name, $value := .Values.env }}
            - name: {{ $name }}
              value: {{ $value | quote }}
            {{- end }}
          ports:
            - name: client
              containerPort: 2379
            - name: peer
              containerPort: 2380
            - name: metrics
              containerPort: 2381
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
          {{- with .Values.resources }}
          resources:
            {{- toYaml . | nindent 12 }}
          {{- end }}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
          volumeMounts:
            - name: data
              mountPath: /var/lib/etcd
            {{- if .Values.tls.clientSecret }}
            - name: client-tls
              mountPath: /etc/tls/client
              readOnly: true
            {{- end }}
            {{- if .Values.tls.peerSecret }}
            - name: peer-tls
              mountPath: /etc/tls/peer
              readOnly: true
            {{- end }}
      {{- if or .Values.tls.clientSecret .Values.tls.peerSecret }}
      volumes:
        {{- with .Values.tls.clientSecret }}
        - name: client-tls
          secret:
            secretName: {{ . }}
        {{- end }}
        {{- with .Values.tls.peerSecret }}
        - name: peer-tls
          secret:
            secretName: {{ . }}
        {{- end }}
      {{- end }}
      {{- with .Values.nodeSelector }}
      nodeSelector:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.tolerations }}
      tolerations:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.affinity }}
      affinity:
        {{- toYaml . | nindent 8 }}
      {{- else }}
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels:
                    {{- include "mainstay.selector" . | nindent 20 }}
      {{- end }}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.storage.className }}
        storageClassName: {{ . }}
        {{- end }}
        resources:
          requests:
            storage: {{ .Values.storage.size }}
