apiVersion: authorization.k8s.io/v1
kind: SelfSubjectAccessReview
spec:
  resourceAttributes:
    {verb: list, resource: pods, fieldSelector: {rawSelector: spec.nodeName=node-a}, labelSelector: {requirements: [{key: app, operator: Exists}]}}
---
apiVersion: authorization.k8s.io/v1
kind: SelfSubjectAccessReview
spec:
  nonResourceAttributes: {path: /metrics, verb: get}
---
apiVersion: authorization.k8s.io/v1
kind: SelfSubjectAccessReview
metadata: {}
spec: {resourceAttributes: {verb: get, resource: nodes}}
status: {allowed: true, denied: true, reason: chosen, evaluationError: none}
