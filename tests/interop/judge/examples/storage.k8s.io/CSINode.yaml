apiVersion: storage.k8s.io/v1
kind: CSINode
metadata: {name: node-1}
spec:
  drivers:
  - {name: disks.example.com, nodeID: i-1, topologyKeys: [example.com/zone, example.com/rack], allocatable: {count: 16}}
  - {name: files.example.com, nodeID: node-1}
---
# Kubernetes drops most of these fields, because their feature gates are off by default.
apiVersion: storage.k8s.io/v1
kind: CSINode
metadata: {name: feature-gates}
spec: {drivers: [{name: disks.example.com, nodeID: i-2}]}
status:
  storageHealth:
  - name: disks.example.com
    healthConditions:
    - {status: Degraded, reason: Slow, message: slow, accessMode: ReadWriteOnce, volumeMode: Block, lastTransitionTime: "2026-01-01T00:00:00Z"}
