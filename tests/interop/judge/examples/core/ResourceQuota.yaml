apiVersion: v1
kind: ResourceQuota
metadata: {name: all}
spec:
  hard: {pods: "1000", services: "1000", requests.storage: 10Ti, count/deployments.apps: "1000", requests.example.com/gpu: "400", requests.hugepages-2Mi: 1Ti}
status:
  hard: {pods: "1000", requests.storage: 10Ti}
  used: {pods: "1", requests.storage: 1Gi}
---
apiVersion: v1
kind: ResourceQuota
metadata: {name: scoped}
spec:
  hard: {pods: "1000", limits.cpu: "1000", requests.memory: 1Ti}
  scopes: [Terminating, NotBestEffort, CrossNamespacePodAffinity]
  scopeSelector:
    matchExpressions:
    - {scopeName: PriorityClass, operator: In, values: [high]}
    - {scopeName: PriorityClass, operator: NotIn, values: [low]}
    - {scopeName: Terminating, operator: Exists}
---
apiVersion: v1
kind: ResourceQuota
metadata: {name: best-effort}
spec:
  hard: {pods: "1000"}
  scopes: [BestEffort, NotTerminating]
  scopeSelector: {matchExpressions: [{scopeName: PriorityClass, operator: DoesNotExist}]}
---
apiVersion: v1
kind: ResourceQuota
metadata: {name: fast-disks}
spec:
  hard: {persistentvolumeclaims: "1000", requests.storage: 10Ti}
  scopeSelector: {matchExpressions: [{scopeName: VolumeAttributesClass, operator: In, values: [fast]}]}
