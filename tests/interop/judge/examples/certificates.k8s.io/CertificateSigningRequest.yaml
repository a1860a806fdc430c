apiVersion: certificates.k8s.io/v1
kind: CertificateSigningRequest
metadata: {name: client}
spec:
  request: LS0tLS1CRUdJTiBDRVJUSUZJQ0FURSBSRVFVRVNULS0tLS0KTUlIYU1JR0JBZ0VBTUI4eERqQU1CZ05WQkFvTUJYTmhiR1Z6TVEwd0N3WURWUVFEREFSMWMyVnlNRmt3RXdZSApLb1pJemowQ0FRWUlLb1pJemowREFRY0RRZ0FFbU5IVXdzM3k2T2UxWjdxczdmdnBudDh0Mk9kK3RURXVRbkJpCm5Jcld2dmZCaTR0eWtHclk1b1RicUpFVVB1QUJvRm1USkg1T0QrVlhhNHhNNm52R2k2QUFNQW9HQ0NxR1NNNDkKQkFNQ0EwZ0FNRVVDSUVTN1BtSXg4aURTbElGSzJHWFVURnB5MW5ybzIrU1hLc21mS29CVTJGV3NBaUVBM2RoKwp5dlRaRnU0NldvRktDdElMd3ZNK2k3dmQyMGpvZVZXRU5QQmNyalU9Ci0tLS0tRU5EIENFUlRJRklDQVRFIFJFUVVFU1QtLS0tLQo=
  signerName: kubernetes.io/kube-apiserver-client
  expirationSeconds: 3600
  usages: [digital signature, key encipherment, client auth]
status:
  certificate: LS0tLS1CRUdJTiBDRVJUSUZJQ0FURS0tLS0tCk1JSGhNSUdVb0FNQ0FRSUNBUUV3QlFZREsyVndNQkF4RGpBTUJnTlZCQU1NQlhKdmIzUnpNQjRYRFRJMk1ERXcKTVRBd01EQXdNRm9YRFRRMk1ERXdNVEF3TURBd01Gb3dFREVPTUF3R0ExVUVBd3dGY205dmRITXdLakFGQmdNcgpaWEFESVFES2MwdWdBOWFRTjU5RWFUZ3JadlJoZEVZQ0NhaVpIUk52TGpDSzZIMkhuYU1UTUJFd0R3WURWUjBUCkFRSC9CQVV3QXdFQi96QUZCZ01yWlhBRFFRRFhYQnJTZzlUdFJQUlNOWG9MUStTNGhiOE1oUjVGeTZxMWs2cFYKcnJqd1pVT2ZLT2lKL014aDlCZ3NGU2pGekFzRDVCMEN2Ny84ZkhsVmprMVRzbmdQCi0tLS0tRU5EIENFUlRJRklDQVRFLS0tLS0K
---
apiVersion: certificates.k8s.io/v1
kind: CertificateSigningRequest
metadata: {name: custom}
spec:
  request: LS0tLS1CRUdJTiBDRVJUSUZJQ0FURSBSRVFVRVNULS0tLS0KTUlHTk1FRUNBUUF3RGpFTU1Bb0dBMVVFQXd3RGQyVmlNQ293QlFZREsyVndBeUVBeW5OTG9BUFdrRGVmUkdrNApLMmIwWVhSR0FnbW9tUjBUYnk0d2l1aDloNTJnQURBRkJnTXJaWEFEUVFCcnJlUEJINmpSSER5ZHNBNXpLZTg3Cll1MUpjYW56RmpDTlE4VDNDNVhmZTJtNE93bTBqRThNbUJUaWI0cmlhbk05UzEwOXFDQXpOUDkrVFJJQjV1OEYKLS0tLS1FTkQgQ0VSVElGSUNBVEUgUkVRVUVTVC0tLS0tCg==
  signerName: example.com/signer
  username: other
  uid: "1"
  groups: [sales]
  extra: {example.com/scopes: [read]}
  usages: [signing, content commitment, key agreement, data encipherment, cert sign, crl sign, encipher only, decipher only, any, server auth, code signing,
    email protection, s/mime, ipsec end system, ipsec tunnel, ipsec user, timestamping, ocsp signing, microsoft sgc, netscape sgc]
status:
  conditions:
  - {type: Failed, status: "True", reason: NoKey, message: the signer has no key, lastUpdateTime: "2026-01-02T03:04:05Z", lastTransitionTime: "2026-01-02T03:04:05Z"}
