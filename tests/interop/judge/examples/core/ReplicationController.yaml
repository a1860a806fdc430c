apiVersion: v1
kind: ReplicationController
metadata: {name: shop, labels: {tier: web}}
spec:
  replicas: 3
  minReadySeconds: 5
  selector: {app: shop}
  template:
    metadata: {labels: {app: shop, tier: web}}
    spec: {restartPolicy: Always, containers: [{name: main, image: "main:1"}]}
status:
  replicas: 3
  fullyLabeledReplicas: 3
  readyReplicas: 2
  availableReplicas: 1
  observedGeneration: 1
  conditions: [{type: ReplicaFailure, status: "True", lastTransitionTime: "2026-01-01T00:00:00Z", reason: FailedCreate, message: over quota}]
---
apiVersion: v1
kind: ReplicationController
metadata: {name: defaults}
spec:
  template:
    metadata: {labels: {app: shop}}
    spec: {containers: [{name: main, image: main}]}
