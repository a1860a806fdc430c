# The manual's page on the chart explains these values.

# Members of the cluster, best 1, 3, 5 or 7. `helm upgrade` adds and removes members.
replicas: 3

# TLS, a login, and a NetworkPolicy that admits only members to their port. A new release has them unless this is false, and
# an existing one keeps what it has. Set it with restore.from, with claims of an earlier release, and with tools that only
# render the chart.
secureDefaults: null

# Never make a new cluster. Helm knows by itself when that is right. Tools that only render the chart, such as Argo CD,
# need false for the first start, and true from then on.
existingCluster: null

# Takes over a release of another chart in place, with its volumes, names, password and certificates. Keep it set afterwards.
adopt:
  from: ""           # bitnami
  statefulSet: {}    # the StatefulSet that it had, for tools that only render the chart
  drop: []           # objects, fields and kinds of the old release that may be lost, as a refusal names them;
                     # with ClusterWide, objects are looked for only in the namespace, which needs fewer permissions

# `helm upgrade` first checks that each member may be stopped. Set this for an upgrade that repairs a member that is down.
skipStopCheck: false

# Replaces RELEASE-mainstay in all names. Set at the installation.
fullnameOverride: ""

image:
  repository: mainstay
  tag: ""            # the version of the chart when empty
  digest: ""         # sha256:...
  pullPolicy: IfNotPresent
imagePullSecrets: []

storage:
  size: 8Gi
  className: ""      # the cluster's default when empty

# Choose one source of certificates, at the installation. All clients need a certificate of the same authority then.
tls:
  # The chart makes an authority. With secureDefaults, it does so unless there is another source.
  generate: null
  # An issuer of cert-manager that writes ca.crt, such as {name: my-ca, kind: ClusterIssuer}.
  certManager:
    issuerRef: {}
  # With these two, root and each of these users get a Secret RELEASE-mainstay-user-NAME.
  users: []
  # Your own Secret with tls.crt, tls.key and ca.crt. The certificate has the organization mainstay:members, is valid for
  # servers and clients, and names *.RELEASE-mainstay-members.NAMESPACE.svc.cluster.local and RELEASE-mainstay.NAMESPACE.
  secret: ""
  # The same as two Secrets, for clients and for members, without the organization.
  clientSecret: ""
  peerSecret: ""

# Adds the user root and enables authentication. A certificate's common name is its user. secureDefaults implies it,
# except with tls.clientSecret.
auth:
  enabled: null

# A Secret whose entry `key` encrypts the volumes. Set at the installation: a volume in clear must be replaced.
encryption:
  keySecret: ""

backup:
  to: ""             # s3://BUCKET/FOLDER, az://..., gs://..., or a directory in extraVolumeMounts
  secret: ""         # a Secret with the store's variables, such as AWS_ACCESS_KEY_ID
  encryptTo: ""      # public keys: age1...; with encrypted volumes, none asks for plaintext
  schedule: ""       # every 12h when empty
  keep: ""           # last=5,daily=7,weekly=4 when empty
  compress: false
  instanceCredentials: false   # use the identity of the node or of the workload, as on GKE; also for `restore`

# The installation starts with the data of a backup. Upgrades ignore this.
restore:
  from: ""
  secret: ""         # backup.secret when empty
  keySecret: ""      # a Secret whose entry `key` is the private key of an encrypted backup
  at: ""             # a time; the newest state when empty
  users: ""          # newest or old, if users were changed after that time; newest when empty, and old with `exact`
  exact: false       # also restore locks that have ended since, and no later limits or removals of members
  flags: []          # more flags of `mainstay restore`, such as --take-over, or the choice that a refused restore asks for

# Serves the page at /ui/ of the port for clients.
ui: false

# Compacts history that is older than the retention, defragments, and clears the alarm NOSPACE. Without it, a new release
# only compacts, after an hour; env.ETCD_AUTO_COMPACTION_RETENTION changes that, and "0" keeps all history.
autoMaintenance:
  enabled: false
  retention: 1h

# Limits that keep one writer from filling the database. Each installation and upgrade sets them. An entry without any
# amount removes its limit; an entry that is taken out of the list does not.
quotas: []
#  - {prefix: /registry/, each: true, bytes: 40%}
#  - {prefix: shop/, bytes: 500Mi, keys: 100000, writeRate: 1MB/s}
#  - {user: shop, leases: 1000, watches: 1000}

# For the Prometheus Operator. It finds both by their labels.
podMonitor:
  enabled: false
  labels: {}
alerts:
  enabled: false
  labels: {}
# A ConfigMap for the sidecar of Grafana. One release is enough: the dashboard shows them all.
dashboard:
  enabled: false
  labels: {grafana_dashboard: "1"}

# Also closes the ports for clients and metrics to all but these. The lists have peers of a NetworkPolicy, such as {podSelector: {}}.
networkPolicy:
  enabled: false
  clients: []
  metrics: []

# Each flag --some-name as ETCD_SOME_NAME. These take precedence over the chart's own variables.
env: {}
#  ETCD_QUOTA_BACKEND_BYTES: 8589934592
#  AWS_REGION: {valueFrom: {configMapKeyRef: {name: cloud, key: region}}}
envFrom: []
extraVolumes: []
extraVolumeMounts: []

extraContainers: []

# The service for clients.
service:
  type: ""           # ClusterIP when empty
  annotations: {}
  spec: {}           # more fields, such as loadBalancerSourceRanges

serviceAccountName: ""   # for a bucket that trusts a service account
# Makes that account, by default with the name RELEASE-mainstay.
serviceAccount:
  create: false
  annotations: {}
priorityClassName: ""
# Replaces the user and the groups, which are 65532. On OpenShift, {runAsNonRoot: true} leaves them to the cluster.
podSecurityContext: {}
podAnnotations: {}
podLabels: {}
resources: {}
nodeSelector: {}
tolerations: []
# Members prefer separate nodes, unless this has a podAntiAffinity of its own.
affinity: {}
# Members prefer separate zones when this is empty. An entry without a labelSelector selects the members.
topologySpreadConstraints: []
clusterDomain: cluster.local
