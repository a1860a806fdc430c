apiVersion: kubeproxy.config.k8s.io/v1alpha1
kind: KubeProxyConfiguration
mode: nftables
clusterCIDR: 10.244.0.0/14
clientConnection:
  kubeconfig: /run/node/admin.conf
oomScoreAdj: 0
# The size of the table belongs to the whole machine.
conntrack:
  maxPerCore: 0
