apiVersion: apps/v1
kind: StatefulSet
metadata: {name: database}
spec:
  replicas: 3
  serviceName: database
  podManagementPolicy: OrderedReady
  minReadySeconds: 5
  revisionHistoryLimit: 2
  ordinals: {start: 1}
  updateStrategy: {type: RollingUpdate, rollingUpdate: {partition: 1, maxUnavailable: 2}}
  persistentVolumeClaimRetentionPolicy: {whenDeleted: Delete, whenScaled: Retain}
  selector: {matchLabels: {app: database}}
  template:
    metadata: {labels: {app: database}}
    spec:
      containers: [{name: main, image: "database:1", volumeMounts: [{name: data, mountPath: /data}]}]
  volumeClaimTemplates:
  - metadata: {name: data, labels: {app: database}}
    spec: {accessModes: [ReadWriteOnce], storageClassName: fast, resources: {requests: {storage: 1Gi}}}
status:
  observedGeneration: 1
  replicas: 3
  readyReplicas: 2
  currentReplicas: 2
  updatedReplicas: 1
  availableReplicas: 1
  currentRevision: database-1
  updateRevision: database-2
  collisionCount: 1
  conditions: [{type: Progressing, status: "True", lastTransitionTime: "2026-01-01T00:00:00Z", reason: Updating, message: updates}]
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: parallel}
spec:
  podManagementPolicy: Parallel
  updateStrategy: {type: OnDelete}
  selector: {matchLabels: {app: shop}}
  template:
    metadata: {labels: {app: shop}}
    spec: {containers: [{name: main, image: "main:1"}]}
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: defaults}
spec:
  selector: {matchLabels: {app: shop}}
  template:
    metadata: {labels: {app: shop}}
    spec: {containers: [{name: main, image: "main:1"}]}
