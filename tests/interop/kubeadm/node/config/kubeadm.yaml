apiVersion: kubeadm.k8s.io/v1beta4
kind: InitConfiguration
localAPIEndpoint:
  advertiseAddress: ${ADDRESS}
nodeRegistration:
  name: node
  criSocket: unix:///run/containerd/containerd.sock
  imagePullPolicy: Never
  taints: []
---
apiVersion: kubeadm.k8s.io/v1beta4
kind: ClusterConfiguration
kubernetesVersion: ${VERSION}
imageRepository: node.test
encryptionAlgorithm: ECDSA-P256
controlPlaneEndpoint: "${BALANCER}"
apiServer:
  extraArgs:
    - {name: etcd-servers, value: "${STORES}"}
networking:
  serviceSubnet: 10.96.0.0/16
etcd:
  local:
    imageRepository: node.test
    imageTag: ${ETCD_TAG}
# On a busy machine they can lose their leases and exit, so they elect only if there are several.
controllerManager:
  extraArgs:
    - {name: leader-elect, value: "${ELECT}"}
    - {name: node-monitor-grace-period, value: 10m}
    - {name: pvclaimbinder-sync-period, value: 3s}
scheduler:
  extraArgs:
    - {name: leader-elect, value: "${ELECT}"}
---
apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
cgroupDriver: cgroupfs
cgroupsPerQOS: false
enforceNodeAllocatable: [none]
failSwapOn: false
failCgroupV1: false
localStorageCapacityIsolation: false
makeIPTablesUtilChains: false
oomScoreAdj: 0
clusterDNS: [${ADDRESS}]
resolvConf: ""
evictionHard: {memory.available: 1Mi}
imageGCHighThresholdPercent: 100
syncFrequency: 20s
runtimeRequestTimeout: 5m
