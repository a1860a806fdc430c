apiVersion: resource.k8s.io/v1
kind: ResourceSlice
metadata: {name: node-a-gpus}
spec:
  driver: gpu.example.com
  pool: {name: rack-1/node-a, generation: 1, resourceSliceCount: 2}
  nodeName: node-a
  devices:
  - name: gpu-0
    attributes:
      model: {string: large}
      numa: {int: 1}
      example.com/cooled: {bool: true}
      firmware: {version: 1.2.3-rc.1}
    allowMultipleAllocations: true
    capacity:
      memory: {value: 16Gi, requestPolicy: {default: 2Gi, validRange: {min: 1Gi, max: 8Gi, step: 1Gi}}}
      cores: {value: "8", requestPolicy: {default: "2", validValues: ["1", "2", "4"]}}
    consumesCounters: [{counterSet: board, counters: {memory: {value: 16Gi}}}]
    taints:
    - {key: example.com/repair, value: fan, effect: NoSchedule, timeAdded: "2026-01-02T03:04:05Z"}
    - {key: warm, effect: None, timeAdded: "2026-01-02T03:04:05Z"}
    bindsToNode: true
    bindingConditions: [example.com/Attached]
    bindingFailureConditions: [example.com/Failed]
  - {name: gpu-1, capacity: {memory: {value: 8Gi}}}
---
apiVersion: resource.k8s.io/v1
kind: ResourceSlice
metadata: {name: counters}
spec:
  driver: gpu.example.com
  pool: {name: shared, generation: 0, resourceSliceCount: 1}
  allNodes: true
  sharedCounters: [{name: board, counters: {memory: {value: 32Gi}}}]
---
apiVersion: resource.k8s.io/v1
kind: ResourceSlice
metadata: {name: rack}
spec:
  driver: net.example.com
  pool: {name: rack-1, generation: 3, resourceSliceCount: 1}
  nodeSelector: {nodeSelectorTerms: [{matchExpressions: [{key: rack, operator: In, values: [one]}]}]}
  devices: [{name: link-0}]
---
apiVersion: resource.k8s.io/v1
kind: ResourceSlice
metadata: {name: mixed}
spec:
  driver: net.example.com
  pool: {name: mixed, generation: 1, resourceSliceCount: 1}
  perDeviceNodeSelection: true
  devices:
  - {name: local, nodeName: node-a}
  - {name: everywhere, allNodes: true}
  - {name: rack, nodeSelector: {nodeSelectorTerms: [{matchExpressions: [{key: rack, operator: Exists}]}]}}
---
# Kubernetes drops most of these fields, because their feature gates are off by default.
apiVersion: resource.k8s.io/v1
kind: ResourceSlice
metadata: {name: feature-gates}
spec:
  driver: cpu.example.com
  pool: {name: node-a, generation: 1, resourceSliceCount: 1}
  nodeName: node-a
  partitionTypeAttribute: cpu.example.com/profile
  skipNodeOperations: [NodePrepareResources]
  devices:
  - name: socket-0
    attributes:
      cores: {int: 2, ints: [0, 1]}
      model: {string: large, strings: [large, fast]}
      online: {bool: true, bools: [true, false]}
      firmware: {version: 1.0.0, versions: [1.0.0, 2.0.0]}
    consumesCounters: [{counterSet: board, counters: {memory: {value: 1Gi}}, compatibilityGroups: [small]}]
    nodeAllocatableResources:
      cpu: {mapping: {capacityKey: cores, capacityMultiplier: "1", deviceMultiplier: "2"}, overhead: {perPod: 1m, perContainer: 1m}}
