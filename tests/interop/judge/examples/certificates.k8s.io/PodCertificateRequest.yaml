apiVersion: certificates.k8s.io/v1
kind: PodCertificateRequest
metadata: {name: web-0}
spec:
  signerName: example.com/signer
  podName: web-0
  podUID: 0b0e3f0c-6f3e-4c0a-9d55-0a1b2c3d4e5f
  serviceAccountName: builder
  serviceAccountUID: 1b0e3f0c-6f3e-4c0a-9d55-0a1b2c3d4e5f
  nodeName: node-a
  nodeUID: 2b0e3f0c-6f3e-4c0a-9d55-0a1b2c3d4e5f
  maxExpirationSeconds: 7200
  stubPKCS10Request: MH8wMwIBADAAMCowBQYDK2VwAyEAynNLoAPWkDefRGk4K2b0YXRGAgmomR0Tby4wiuh9h52gADAFBgMrZXADQQB+xuRYJtm6+jSfSLV6QKrwlf9TmGyB5CLiFHTmWApXwq0/jZJ4BlpcwPIkbZ0wzet1hmWy8dKzdakZfnw+dTYF
  unverifiedUserAnnotations: {example.com/purpose: serving}
status:
  conditions:
  - {type: Denied, status: "True", reason: UnsupportedKeyType, message: use ECDSAP256, lastTransitionTime: "2026-01-02T03:04:05Z"}
