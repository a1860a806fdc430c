apiVersion: authentication.k8s.io/v1
kind: TokenRequest
spec: {audiences: [example.com], expirationSeconds: 7200}
---
apiVersion: authentication.k8s.io/v1
kind: TokenRequest
spec: {audiences: [], attestations: {}}
status: {token: chosen, expirationTimestamp: "2026-01-01T00:00:00Z"}
