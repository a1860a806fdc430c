apiVersion: flowcontrol.apiserver.k8s.io/v1
kind: FlowSchema
metadata: {name: batch}
spec:
  priorityLevelConfiguration: {name: workload-low}
  matchingPrecedence: 8000
  distinguisherMethod: {type: ByUser}
  rules:
  - subjects:
    - {kind: User, user: {name: user@example.com}}
    - {kind: Group, group: {name: batch}}
    - {kind: ServiceAccount, serviceAccount: {namespace: shop, name: builder}}
    resourceRules:
    - {verbs: [get, list], apiGroups: ["", apps], resources: [pods, deployments], namespaces: [shop]}
    - {verbs: ["*"], apiGroups: ["*"], resources: ["*"], clusterScope: true, namespaces: ["*"]}
    nonResourceRules: [{verbs: [get], nonResourceURLs: [/healthz, /logs/*]}]
status:
  conditions:
  - {type: Dangling, status: "False", reason: Found, message: the level exists, lastTransitionTime: "2026-01-02T03:04:05Z"}
---
apiVersion: flowcontrol.apiserver.k8s.io/v1
kind: FlowSchema
metadata: {name: shop}
spec:
  priorityLevelConfiguration: {name: workload-low}
  distinguisherMethod: {type: ByNamespace}
  rules:
  - subjects: [{kind: ServiceAccount, serviceAccount: {namespace: shop, name: "*"}}]
    nonResourceRules: [{verbs: ["*"], nonResourceURLs: ["*"]}]
