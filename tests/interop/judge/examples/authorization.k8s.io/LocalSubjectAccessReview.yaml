apiVersion: authorization.k8s.io/v1
kind: LocalSubjectAccessReview
spec:
  user: user@example.com
  groups: [sales]
  resourceAttributes: {namespace: judge, verb: get, resource: pods, name: web}
