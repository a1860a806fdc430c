apiVersion: storage.k8s.io/v1
kind: CSINode
metadata: {name: node-1}
spec:
  drivers:
  - {name: disks.example.com, nodeID: i-1, topologyKeys: [example.com/zone, example.com/rack], allocatable: {count: 16}}
  - {name: files.example.com, nodeID: node-1}
