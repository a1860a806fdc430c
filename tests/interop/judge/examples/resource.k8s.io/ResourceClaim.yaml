apiVersion: resource.k8s.io/v1
kind: ResourceClaim
metadata: {name: gpus}
spec:
  devices:
    requests:
    - name: main
      exactly:
        deviceClassName: gpu.example.com
        allocationMode: ExactCount
        count: 2
        adminAccess: false
        selectors: [{cel: {expression: 'device.capacity["gpu.example.com"].memory.compareTo(quantity("4Gi")) >= 0'}}]
        tolerations:
        - {key: example.com/repair, operator: Equal, value: fan, effect: NoExecute, tolerationSeconds: 60}
        - {operator: Exists, effect: NoSchedule}
        capacity: {requests: {memory: 4Gi}}
    - name: spare
      firstAvailable:
      - name: large
        deviceClassName: gpu.example.com
        selectors: [{cel: {expression: 'device.attributes["gpu.example.com"].model == "large"'}}]
        tolerations: [{key: slow}]
        capacity: {requests: {gpu.example.com/memory: 1Gi}}
      - {name: small, deviceClassName: gpu.example.com, allocationMode: All}
    constraints:
    - {requests: [main, spare/large], matchAttribute: gpu.example.com/numa}
    - {distinctAttribute: gpu.example.com/slot}
    config: [{requests: [main], opaque: {driver: gpu.example.com, parameters: {sharing: time}}}]
status:
  allocation:
    devices:
      results:
      - request: main
        driver: gpu.example.com
        pool: rack-1/node-a
        device: gpu-0
        tolerations: [{key: example.com/repair, operator: Exists}]
        bindingConditions: [example.com/Attached]
        bindingFailureConditions: [example.com/Failed]
        shareID: 3b0e3f0c-6f3e-4c0a-9d55-0a1b2c3d4e5f
        consumedCapacity: {memory: 4Gi}
      - {request: spare/large, driver: gpu.example.com, pool: node-a, device: gpu-1, adminAccess: false}
      config:
      - {source: FromClaim, requests: [main], opaque: {driver: gpu.example.com, parameters: {sharing: time}}}
      - {source: FromClass, opaque: {driver: gpu.example.com, parameters: {sharing: none}}}
    nodeSelector: {nodeSelectorTerms: [{matchFields: [{key: metadata.name, operator: In, values: [node-a]}]}]}
    allocationTimestamp: "2026-01-02T03:04:05Z"
  reservedFor:
  - {resource: pods, name: web-0, uid: 0b0e3f0c-6f3e-4c0a-9d55-0a1b2c3d4e5f}
  - {apiGroup: batch, resource: jobs, name: render, uid: 1b0e3f0c-6f3e-4c0a-9d55-0a1b2c3d4e5f}
  devices:
  - driver: gpu.example.com
    pool: rack-1/node-a
    device: gpu-0
    shareID: 3b0e3f0c-6f3e-4c0a-9d55-0a1b2c3d4e5f
    conditions: [{type: Ready, status: "True", reason: Prepared, message: ready, lastTransitionTime: "2026-01-02T03:04:05Z"}]
    data: {slot: 3}
    networkData: {interfaceName: net1, ips: [192.0.2.5/24, "2001:db8::5/64"], hardwareAddress: "02:00:00:00:00:01"}
---
# Kubernetes drops most of these fields, because their feature gates are off by default.
apiVersion: resource.k8s.io/v1
kind: ResourceClaim
metadata: {name: feature-gates}
spec:
  devices:
    requests:
    - {name: main, exactly: {deviceClassName: gpu.example.com, derivedAttributes: [{name: example.com/owner, expression: device.driver}]}}
    - {name: spare, firstAvailable: [{name: any, deviceClassName: gpu.example.com, derivedAttributes: [{name: example.com/owner, expression: device.driver}]}]}
status:
  allocation:
    devices:
      results: [{request: main, driver: gpu.example.com, pool: node-a, device: gpu-0, skipNodeOperations: [NodePrepareResources]}]
