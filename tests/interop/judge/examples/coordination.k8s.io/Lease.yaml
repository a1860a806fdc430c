apiVersion: coordination.k8s.io/v1
kind: Lease
metadata: {name: leader}
spec:
  holderIdentity: controller-1
  leaseDurationSeconds: 15
  acquireTime: "2026-01-02T03:04:05.000006Z"
  renewTime: "2026-01-02T03:05:05.000006Z"
  leaseTransitions: 2
---
# Kubernetes drops most of these fields, because their feature gates are off by default.
apiVersion: coordination.k8s.io/v1
kind: Lease
metadata: {name: feature-gates}
spec: {strategy: OldestEmulationVersion, preferredHolder: controller-2}
