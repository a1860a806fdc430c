{{- with $issuer := (.Values.tls.certManager).issuerRef }}
{{- $name := include "mainstay.name" $ }}
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  name: {{ $name }}-members
  labels:
    {{- include "mainstay.labels" $ | nindent 4 }}
spec:
  secretName: {{ $name }}-members
  commonName: {{ $name }}
  subject:
    organizations: ["mainstay:members"]
  dnsNames: {{ concat (include "mainstay.serviceHosts" $ | fromJsonArray) (list (printf "*.%s" (include "mainstay.domain" $)) "localhost") | toJson }}
  usages: [digital signature, key encipherment, server auth, client auth]
  issuerRef:
    {{- toYaml $issuer | nindent 4 }}
{{- range append ($.Values.tls.users | default list) "root" | uniq }}
---
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  name: {{ $name }}-user-{{ . }}
  labels:
    {{- include "mainstay.labels" $ | nindent 4 }}
spec:
  secretName: {{ $name }}-user-{{ . }}
  commonName: {{ quote . }}
  usages: [digital signature, key encipherment, client auth]
  issuerRef:
    {{- toYaml $issuer | nindent 4 }}
{{- end }}
{{- end }}
