apiVersion: authorization.k8s.io/v1
kind: LocalSubjectAccessReview
spec:
  user: user@example.com
  groups: [sales]
  resourceAttributes: {namespace: judge, verb: get, resource: pods, name: web}
---
apiVersion: authorization.k8s.io/v1
kind: LocalSubjectAccessReview
metadata: {namespace: judge}
spec: {user: user@example.com, resourceAttributes: {namespace: judge, verb: list, resource: secrets}}
status: {allowed: true, denied: true, reason: chosen, evaluationError: none}
