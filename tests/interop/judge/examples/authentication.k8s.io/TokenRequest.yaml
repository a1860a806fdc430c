apiVersion: authentication.k8s.io/v1
kind: TokenRequest
spec: {audiences: [example.com], expirationSeconds: 7200}
