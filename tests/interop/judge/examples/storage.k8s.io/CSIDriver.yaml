apiVersion: storage.k8s.io/v1
kind: CSIDriver
metadata: {name: disks.example.com}
spec:
  attachRequired: true
  podInfoOnMount: true
  volumeLifecycleModes: [Persistent, Ephemeral]
  storageCapacity: true
  fsGroupPolicy: File
  tokenRequests: [{audience: vault, expirationSeconds: 3600}, {audience: ""}]
  requiresRepublish: true
  seLinuxMount: true
  nodeAllocatableUpdatePeriodSeconds: 60
  serviceAccountTokenInSecrets: true
  preventPodSchedulingIfMissing: true
---
apiVersion: storage.k8s.io/v1
kind: CSIDriver
metadata: {name: files.example.com}
spec: {attachRequired: false, fsGroupPolicy: None}
---
apiVersion: storage.k8s.io/v1
kind: CSIDriver
metadata: {name: tokens.example.com}
spec: {fsGroupPolicy: ReadWriteOnceWithFSType, tokenRequests: [{audience: vault}]}
