apiVersion: authorization.k8s.io/v1
kind: SubjectAccessReview
spec:
  user: user@example.com
  uid: "1"
  groups: [sales]
  extra: {example.com/scopes: [read]}
  resourceAttributes:
    {namespace: shop, verb: list, group: apps, version: v1, resource: deployments, subresource: scale, name: web,
      fieldSelector: {requirements: [{key: metadata.name, operator: In, values: [web]}]}, labelSelector: {rawSelector: app=web}}
---
apiVersion: authorization.k8s.io/v1
kind: SubjectAccessReview
spec:
  groups: [sales]
  nonResourceAttributes: {path: /metrics, verb: get}
---
apiVersion: authorization.k8s.io/v1
kind: SubjectAccessReview
metadata: {}
spec: {groups: ["system:authenticated"], nonResourceAttributes: {path: /version, verb: get}}
status: {allowed: true, denied: true, reason: chosen, evaluationError: none}
