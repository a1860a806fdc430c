apiVersion: authentication.k8s.io/v1
kind: TokenReview
spec: {token: unknown, audiences: [example.com]}
---
apiVersion: authentication.k8s.io/v1
kind: TokenReview
metadata: {}
spec: {token: judge-token}
status: {authenticated: true, audiences: [example.com], error: none, user: {username: other}}
