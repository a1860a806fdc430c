apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: bound}
spec:
  accessModes: [ReadWriteOnce, ReadOnlyMany]
  resources: {requests: {storage: 2Gi}, limits: {storage: 4Gi}}
  selector: {matchLabels: {disk: ssd}, matchExpressions: [{key: zone, operator: In, values: [a]}]}
  volumeName: disk-1
  storageClassName: fast
  volumeMode: Filesystem
  volumeAttributesClassName: gold
status:
  phase: Bound
  accessModes: [ReadWriteOnce]
  capacity: {storage: 2Gi}
  allocatedResources: {storage: 2Gi}
  allocatedResourceStatuses: {storage: NodeResizePending}
  currentVolumeAttributesClassName: silver
  modifyVolumeStatus: {targetVolumeAttributesClassName: gold, status: InProgress}
  conditions:
  - {type: Resizing, status: "True", lastProbeTime: "2026-01-01T00:00:00Z", lastTransitionTime: "2026-01-01T00:00:00Z", reason: Growing, message: grows}
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: restored}
spec:
  accessModes: [ReadWriteOncePod]
  resources: {requests: {storage: 1Gi}}
  volumeMode: Block
  dataSource: {apiGroup: snapshot.storage.k8s.io, kind: VolumeSnapshot, name: monday}
status: {phase: Lost}
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: cloned}
spec:
  accessModes: [ReadWriteMany]
  resources: {requests: {storage: 1Gi}}
  dataSource: {kind: PersistentVolumeClaim, name: original}
  dataSourceRef: {kind: PersistentVolumeClaim, name: original}
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: populated, annotations: {volume.beta.kubernetes.io/storage-class: slow}}
spec:
  accessModes: [ReadWriteOnce]
  resources: {requests: {storage: 500M}}
  dataSourceRef: {apiGroup: example.com, kind: Archive, name: monday}
---
# Kubernetes drops most of these fields, because their feature gates are off by default.
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: feature-gates}
spec:
  accessModes: [ReadWriteOnce]
  resources: {requests: {storage: 1Gi}}
  dataSourceRef: {apiGroup: example.com, kind: Archive, name: monday, namespace: shop}
status:
  phase: Pending
  healthStatus: {lastTransitionTime: "2026-01-01T00:00:00Z", healthConditions: [{status: Degraded, reason: Slow, message: slow}]}
