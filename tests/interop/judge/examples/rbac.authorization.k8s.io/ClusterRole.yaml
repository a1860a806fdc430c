apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: {name: "example:reader"}
rules:
- {apiGroups: ["*"], resources: [nodes], resourceNames: [node-a], verbs: [get]}
- {nonResourceURLs: [/metrics, /logs/*], verbs: [get]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: {name: "example:gathered"}
aggregationRule:
  clusterRoleSelectors:
  - matchLabels: {example.com/gather: "true"}
  - matchExpressions: [{key: example.com/gather-too, operator: Exists}]
