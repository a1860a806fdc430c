apiVersion: authentication.k8s.io/v1
kind: SelfSubjectReview
---
apiVersion: authentication.k8s.io/v1
kind: SelfSubjectReview
metadata: {}
status: {userInfo: {username: other, uid: "1", groups: [sales], extra: {example.com/scopes: [read]}}}
