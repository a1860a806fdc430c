apiVersion: resource.k8s.io/v1
kind: DeviceTaintRule
metadata: {name: repair}
spec:
  deviceSelector: {driver: gpu.example.com, pool: rack-1/node-a, device: gpu-0}
  taint: {key: example.com/repair, value: fan, effect: NoExecute, timeAdded: "2026-01-02T03:04:05Z"}
status:
  conditions:
  - {type: EvictionInProgress, status: "False", reason: Done, message: no pods are left, observedGeneration: 1, lastTransitionTime: "2026-01-02T03:04:05Z"}
