{{- /* An authority and the certificates of users. Those that exist are kept. Each member makes its own when it starts. */ -}}
{{- if include "mainstay.generates" . }}
{{- $name := include "mainstay.name" . }}
{{- $authority := lookup "v1" "Secret" .Release.Namespace (printf "%s-authority" $name) | dig "data" dict }}
{{- if not $authority }}
{{- if .Values.existingCluster }}
{{- fail (printf "tls.generate with existingCluster: the Secret %s-authority cannot be read, and a new authority would lock out members and clients. Tools that only render the chart need tls.certManager or tls.secret" $name) }}
{{- end }}
{{- /* Mainstay signs with keys in PKCS #8, which for Helm's keys on P-256 is a fixed header before the same bytes. */}}
{{- $bytes := regexReplaceAll "-----[A-Z ]+-----|\n" (genPrivateKey "ecdsa") "" | b64dec }}
{{- $wrapped := print (b64dec "MIGTAgEAMBMGByqGSM49AgEGCCqGSM49AwEHBHk=") $bytes | b64enc | wrapWith 64 "\n" }}
{{- $key := printf "-----BEGIN PRIVATE KEY-----\n%s\n-----END PRIVATE KEY-----\n" $wrapped }}
{{- $authority = dict "ca.crt" (genCAWithKey $name 3650 $key).Cert "ca.key" $key }}
{{- range $file, $text := $authority }}
{{- $_ := set $authority $file (b64enc $text) }}
{{- end }}
{{- end }}
{{- $certificate := get $authority "ca.crt" }}
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name }}-authority
  labels:
    {{- include "mainstay.labels" . | nindent 4 }}
  annotations:
    # Like the volumes, it outlives the release. So copies of users' certificates work after a restore.
    helm.sh/resource-policy: keep
data:
  {{- toYaml $authority | nindent 2 }}
{{- range $user := append (.Values.tls.users | default list) "root" | uniq }}
{{- $secret := printf "%s-user-%s" $name $user }}
{{- $files := lookup "v1" "Secret" $.Release.Namespace $secret | dig "data" dict }}
{{- if ne (get $files "ca.crt") $certificate }}
{{- $pair := genSignedCertWithKey $user nil nil 3650 (buildCustomCert $certificate (get $authority "ca.key")) (genPrivateKey "ecdsa") }}
{{- $files = dict "ca.crt" $certificate "tls.crt" (b64enc $pair.Cert) "tls.key" (b64enc $pair.Key) }}
{{- end }}
---
apiVersion: v1
kind: Secret
type: kubernetes.io/tls
metadata:
  name: {{ $secret }}
  labels:
    {{- include "mainstay.labels" $ | nindent 4 }}
data:
  {{- toYaml $files | nindent 2 }}
{{- end }}
{{- end }}
