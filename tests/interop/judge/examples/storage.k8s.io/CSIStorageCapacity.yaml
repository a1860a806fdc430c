apiVersion: storage.k8s.io/v1
kind: CSIStorageCapacity
metadata: {name: zone-a}
storageClassName: fast
nodeTopology: {matchLabels: {zone: a}, matchExpressions: [{key: rack, operator: Exists}]}
capacity: 1Ti
maximumVolumeSize: 100Gi
