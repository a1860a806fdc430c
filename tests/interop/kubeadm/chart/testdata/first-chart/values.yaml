# Members of the cluster: 1, 3 or 5. Set at the installation: members of a running cluster are added and
# removed by `mainstay member`, not here.
replicas: 3

image:
  repository: mainstay
  tag: ""            # the version of the chart when empty
  pullPolicy: IfNotPresent
imagePullSecrets: []

storage:
  size: 8Gi
  className: ""      # the cluster's default when empty

# Each flag --some-name as ETCD_SOME_NAME.
env: {}
#  ETCD_QUOTA_BACKEND_BYTES: "8589934592"
#  ETCD_AUTO_COMPACTION_RETENTION: "1"

# Secrets with tls.crt, tls.key and ca.crt. Certificates must be valid for servers and clients, and name the pods:
# *.RELEASE-mainstay-members.NAMESPACE.svc.cluster.local (clusterDomain). That for clients must also name the service,
# RELEASE-mainstay.NAMESPACE. All clients need a certificate of the same authority then.
tls:
  clientSecret: ""
  peerSecret: ""

resources: {}
nodeSelector: {}
tolerations: []
affinity: {}
clusterDomain: cluster.local
