apiVersion: v1
kind: Node
metadata:
  name: node-a.example.com
  labels: {kubernetes.io/os: linux, topology.kubernetes.io/zone: a}
spec:
  podCIDR: 10.1.0.0/24
  podCIDRs: [10.1.0.0/24, "2001:db8:1::/64"]
  providerID: example://node-a
  unschedulable: true
  taints:
  - {key: example.com/dedicated, value: batch, effect: NoSchedule}
  - {key: slow, effect: PreferNoSchedule}
  - {key: broken, effect: NoExecute, timeAdded: "2026-01-02T03:04:05Z"}
status:
  capacity: {cpu: "4", memory: 16Gi, pods: "110", hugepages-2Mi: 64Mi, example.com/gpu: "2"}
  allocatable: {cpu: 3500m, memory: 15Gi, pods: "110"}
  phase: Running
  conditions:
  - {type: Ready, status: "True", reason: KubeletReady, message: ready, lastHeartbeatTime: "2026-01-02T03:04:05Z", lastTransitionTime: "2026-01-02T03:04:05Z"}
  addresses:
  - {type: InternalIP, address: 192.0.2.20}
  - {type: Hostname, address: node-a}
  daemonEndpoints: {kubeletEndpoint: {Port: 10250}}
  nodeInfo:
    machineID: m1
    systemUUID: s1
    bootID: b1
    kernelVersion: 6.12.0
    osImage: Linux
    containerRuntimeVersion: containerd://2.1.0
    kubeletVersion: v1.37.2
    kubeProxyVersion: ""
    operatingSystem: linux
    architecture: amd64
    swap: {capacity: 1073741824}
  images: [{names: [example.com/web:1], sizeBytes: 1000}]
  volumesInUse: [kubernetes.io/csi/disk.example.com^one]
  volumesAttached: [{name: kubernetes.io/csi/disk.example.com^one, devicePath: /dev/sdb}]
  runtimeHandlers: [{name: runc, features: {recursiveReadOnlyMounts: true, userNamespaces: true}}]
  features: {supplementalGroupsPolicy: true}
  declaredFeatures: [FeatureA, FeatureB]
---
apiVersion: v1
kind: Node
metadata: {name: node-b}
spec:
  podCIDR: 10.1.1.0/24
  externalID: old-b
  configSource: {configMap: {namespace: kube-system, name: kubelet, kubeletConfigKey: config}}
status:
  capacity: {cpu: "2"}
  config:
    assigned: {configMap: {namespace: kube-system, name: kubelet, kubeletConfigKey: config, uid: u1, resourceVersion: "5"}}
    active: {configMap: {namespace: kube-system, name: kubelet, kubeletConfigKey: config, uid: u1, resourceVersion: "5"}}
    lastKnownGood: {configMap: {namespace: kube-system, name: kubelet, kubeletConfigKey: config, uid: u1, resourceVersion: "4"}}
    error: not loaded
---
# Kubernetes drops most of these fields, because their feature gates are off by default.
apiVersion: v1
kind: Node
metadata: {name: feature-gates}
spec: {podPreemptionPolicy: {disableResizePreemption: [example.com/scaler]}}
status: {nodeInfo: {runningInUserNamespace: true}}
