{{- $name := printf "%s-etcd" .Release.Name }}
{{- $labels := dict "app.kubernetes.io/name" "etcd" "app.kubernetes.io/instance" .Release.Name "app.kubernetes.io/component" "etcd" | toJson }}
{{- $domain := printf "%s-headless.%s.svc.cluster.local" $name .Release.Namespace }}
{{- $certs := "/opt/bitnami/etcd/certs" }}
{{- $token := printf "%s-jwt-token" $name -}}
apiVersion: v1
kind: Secret
metadata: {name: {{ $name }}, labels: {{ $labels }}}
data: {{ (lookup "v1" "Secret" .Release.Namespace $name).data | default (dict "etcd-root-password" (randAlphaNum 10 | b64enc)) | toJson }}
---
apiVersion: v1
kind: Secret
metadata: {name: {{ $token }}, labels: {{ $labels }}}
data: {{ (lookup "v1" "Secret" .Release.Namespace $token).data | default (dict "jwt-token.pem" (genPrivateKey "ecdsa" | b64enc)) | toJson }}
{{- range list "" "-headless" }}
---
apiVersion: v1
kind: Service
metadata: {name: {{ $name }}{{ . }}, labels: {{ $labels }}}
spec:
  {{- if . }}
  clusterIP: None
  publishNotReadyAddresses: true
  {{- else if $.Values.service }}
  {{- toYaml $.Values.service | nindent 2 }}
  {{- end }}
  selector: {{ $labels }}
  ports: [{name: client, port: 2379, targetPort: client}, {name: peer, port: 2380, targetPort: peer}]
{{- end }}
{{- range .Values.extraDeploy }}
---
{{ toYaml . }}
{{- end }}
---
apiVersion: v1
kind: ServiceAccount
metadata: {name: {{ $name }}, labels: {{ $labels }}}
automountServiceAccountToken: false
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: {{ $name }}, labels: {{ $labels }}}
spec:
  podSelector: {matchLabels: {{ $labels }}}
  policyTypes: [Ingress, Egress]
  ingress: [{ports: [{port: 2379}, {port: 2380}]}]
  egress: [{}]
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {name: {{ $name }}, labels: {{ $labels }}}
spec: {minAvailable: 51%, selector: {matchLabels: {{ $labels }}}}
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: {{ $name }}, labels: {{ $labels }}}
spec:
  replicas: {{ .Values.replicaCount }}
  serviceName: {{ $name }}-headless
  podManagementPolicy: Parallel
  selector: {matchLabels: {{ $labels }}}
  volumeClaimTemplates: [{metadata: {name: data}, spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 10Gi}}}}]
  template:
    metadata: {labels: {{ $labels }}}
    spec:
      serviceAccountName: {{ $name }}
      automountServiceAccountToken: false
      securityContext: {fsGroup: 1001, fsGroupChangePolicy: Always}
      volumes:
        - {name: empty-dir, emptyDir: {}}
        - {name: etcd-secrets, projected: {sources: [{secret: {name: {{ $name }}}}]}}
        - {name: etcd-jwt-token, secret: {secretName: {{ $token }}, defaultMode: 256}}
        - {name: etcd-client-certs, secret: {secretName: certificate, defaultMode: 256}}
      containers:
        - name: etcd
          image: node.test/stand-in:{{ .Values.tag }}
          securityContext:
            {runAsUser: 1001, runAsGroup: 1001, runAsNonRoot: true, privileged: false, allowPrivilegeEscalation: false,
             readOnlyRootFilesystem: true, capabilities: {drop: [ALL]}, seccompProfile: {type: RuntimeDefault}, seLinuxOptions: {}}
          resources: {limits: {memory: 384Mi, ephemeral-storage: 2Gi}, requests: {ephemeral-storage: "0"}}
          ports: [{name: client, containerPort: 2379}, {name: peer, containerPort: 2380}]
          readinessProbe: {exec: {command: [/stand-in, check]}, initialDelaySeconds: 6, timeoutSeconds: 15}
          {{- if .Values.removeMemberOnContainerTermination }}
          lifecycle: {preStop: {exec: {command: [/stand-in, leave]}}}
          {{- end }}
          volumeMounts:
            - {name: empty-dir, mountPath: /opt/bitnami/etcd/conf/, subPath: app-conf-dir}
            - {name: empty-dir, mountPath: /tmp, subPath: tmp-dir}
            - {name: etcd-secrets, mountPath: /opt/bitnami/etcd/secrets}
            - {name: data, mountPath: /bitnami/etcd}
            - {name: etcd-jwt-token, mountPath: {{ $certs }}/token/, readOnly: true}
            - {name: etcd-client-certs, mountPath: {{ $certs }}/client/, readOnly: true}
          env:
            - {name: MY_POD_NAME, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
            - {name: ETCD_ROOT_PASSWORD_FILE, value: /opt/bitnami/etcd/secrets/etcd-root-password}
            - {name: ETCD_NAME, value: $(MY_POD_NAME)}
            - {name: ETCD_ON_K8S, value: "yes"}
            - {name: ETCD_DATA_DIR, value: /bitnami/etcd/data}
            - {name: ETCD_QUOTA_BACKEND_BYTES, value: "4294967296"}
            - {name: ETCD_BCRYPT_COST, value: "4"}
            - {name: ETCD_AUTH_TOKEN, value: "jwt,priv-key={{ $certs }}/token/jwt-token.pem,sign-method=ES256,ttl=10m"}
            - {name: ETCD_LISTEN_CLIENT_URLS, value: "https://0.0.0.0:2379"}
            - {name: ETCD_LISTEN_PEER_URLS, value: "http://0.0.0.0:2380"}
            - {name: ETCD_ADVERTISE_CLIENT_URLS, value: "https://$(MY_POD_NAME).{{ $domain }}:2379,https://{{ $name }}.{{ .Release.Namespace }}:2379"}
            - {name: ETCD_INITIAL_ADVERTISE_PEER_URLS, value: "http://$(MY_POD_NAME).{{ $domain }}:2380"}
            - {name: ETCD_INITIAL_CLUSTER_STATE, value: {{ ternary "new" "existing" .Release.IsInstall }}}
            - {name: ETCD_INITIAL_CLUSTER, value: "{{ range until (int .Values.replicaCount) }}{{ if . }},{{ end }}{{ $name }}-{{ . }}=http://{{ $name }}-{{ . }}.{{ $domain }}:2380{{ end }}"}
            - {name: ETCD_CLIENT_CERT_AUTH, value: "true"}
            - {name: ETCD_CERT_FILE, value: {{ $certs }}/client/cert.pem}
            - {name: ETCD_KEY_FILE, value: {{ $certs }}/client/key.pem}
            - {name: ETCD_TRUSTED_CA_FILE, value: {{ $certs }}/client/ca.crt}
