# A running pod with what a kubelet reports.
apiVersion: v1
kind: Pod
metadata: {name: running, labels: {app: shop}, annotations: {controller.kubernetes.io/pod-deletion-cost: "10"}}
spec:
  nodeName: node-1
  activeDeadlineSeconds: 600
  terminationGracePeriodSeconds: 20
  initContainers:
  - {name: setup, image: "setup:1", command: [sh, -c], args: [make], workingDir: /src}
  containers:
  - name: web
    image: "web:1.2"
    imagePullPolicy: Never
    terminationMessagePath: /tmp/end
    terminationMessagePolicy: FallbackToLogsOnError
    stdin: true
    stdinOnce: true
    tty: true
    ports:
    - {name: http, containerPort: 80, hostPort: 8080, hostIP: 192.0.2.1, protocol: TCP}
    - {name: dns, containerPort: 53, protocol: UDP}
    - {containerPort: 9, protocol: SCTP}
    resources: {requests: {cpu: 100m, memory: 64Mi}, limits: {cpu: "1", memory: 128Mi}}
    resizePolicy: [{resourceName: cpu, restartPolicy: NotRequired}, {resourceName: memory, restartPolicy: RestartContainer}]
status:
  observedGeneration: 1
  phase: Running
  message: started
  reason: Started
  qosClass: Burstable
  hostIP: 192.0.2.1
  hostIPs: [{ip: 192.0.2.1}, {ip: "2001:db8::1"}]
  podIP: 10.1.0.5
  podIPs: [{ip: 10.1.0.5}, {ip: "fd00::5"}]
  startTime: "2026-01-01T00:00:00Z"
  conditions:
  - {type: Ready, status: "True", observedGeneration: 1, lastProbeTime: "2026-01-01T00:00:00Z", lastTransitionTime: "2026-01-01T00:00:00Z", reason: Ready, message: ready}
  - {type: example.com/checked, status: "False"}
  initContainerStatuses:
  - name: setup
    image: "setup:1"
    imageID: setup@sha256:01
    ready: true
    restartCount: 0
    state: {terminated: {exitCode: 0, reason: Completed, startedAt: "2026-01-01T00:00:00Z", finishedAt: "2026-01-01T00:00:01Z", containerID: "cri://1"}}
  containerStatuses:
  - name: web
    image: "web:1.2"
    imageID: web@sha256:02
    containerID: "cri://2"
    ready: true
    started: true
    restartCount: 1
    state: {running: {startedAt: "2026-01-01T00:00:03Z"}}
    lastState: {terminated: {exitCode: 137, signal: 9, message: killed}}
    allocatedResources: {cpu: 100m, memory: 64Mi}
    resources: {requests: {cpu: 100m, memory: 64Mi}, limits: {cpu: "1", memory: 128Mi}}
    user: {linux: {uid: 1000, gid: 1000, supplementalGroups: [2000]}}
    volumeMounts: [{name: data, mountPath: /data, readOnly: true, recursiveReadOnly: Disabled}]
---
apiVersion: v1
kind: Pod
metadata: {name: environment}
spec:
  restartPolicy: Never
  serviceAccountName: default
  automountServiceAccountToken: false
  enableServiceLinks: false
  imagePullSecrets: [{name: registry}]
  volumes: [{name: settings, emptyDir: {}}]
  containers:
  - name: main
    image: main
    envFrom:
    - {prefix: APP_, configMapRef: {name: settings, optional: true}}
    - {secretRef: {name: passwords, optional: false}}
    env:
    - {name: PLAIN, value: text}
    - {name: NODE, valueFrom: {fieldRef: {apiVersion: v1, fieldPath: spec.nodeName}}}
    - {name: APP, valueFrom: {fieldRef: {fieldPath: "metadata.labels['app']"}}}
    - {name: CPU, valueFrom: {resourceFieldRef: {containerName: main, resource: limits.cpu, divisor: 1m}}}
    - {name: MEMORY, valueFrom: {resourceFieldRef: {resource: requests.memory, divisor: 1Mi}}}
    - {name: COLOUR, valueFrom: {configMapKeyRef: {name: settings, key: colour, optional: true}}}
    - {name: PASSWORD, valueFrom: {secretKeyRef: {name: passwords, key: main, optional: true}}}
    - {name: FILE, valueFrom: {fileKeyRef: {volumeName: settings, path: app.env, key: FILE, optional: true}}}
---
apiVersion: v1
kind: Pod
metadata: {name: probes}
spec:
  initContainers:
  - name: sidecar
    image: "proxy:2"
    restartPolicy: Always
    startupProbe: {tcpSocket: {port: 15000, host: localhost}, failureThreshold: 30, terminationGracePeriodSeconds: 5}
    readinessProbe: {exec: {command: [ready]}}
    lifecycle: {postStart: {tcpSocket: {port: 15000}}, preStop: {sleep: {seconds: 5}}}
  containers:
  - name: main
    image: "main:latest"
    imagePullPolicy: Always
    livenessProbe:
      httpGet: {path: /livez, port: http, host: localhost, scheme: HTTPS, httpHeaders: [{name: X-Probe, value: live}]}
      initialDelaySeconds: 3
      timeoutSeconds: 2
      periodSeconds: 5
      successThreshold: 1
      failureThreshold: 4
      terminationGracePeriodSeconds: 10
    readinessProbe: {grpc: {port: 9000, service: health}, successThreshold: 2}
    lifecycle: {postStart: {exec: {command: [warm]}}, preStop: {httpGet: {port: 8080, scheme: HTTP}}}
  readinessGates: [{conditionType: example.com/balanced}]
---
apiVersion: v1
kind: Pod
metadata: {name: restarts}
spec:
  restartPolicy: OnFailure
  initContainers:
  - {name: once, image: "once:1", restartPolicy: OnFailure}
  containers:
  - name: main
    image: "main:1"
    restartPolicy: Never
    restartPolicyRules:
    - {action: Restart, exitCodes: {operator: In, values: [42, 43]}}
    - {action: RestartAllContainers, exitCodes: {operator: NotIn, values: [0]}}
status:
  phase: Pending
  nominatedNodeName: node-2
  containerStatuses:
  - {name: main, image: "main:1", imageID: "", ready: false, restartCount: 0, state: {waiting: {reason: PodInitializing, message: waits}}}
---
apiVersion: v1
kind: Pod
metadata: {name: linux}
spec:
  os: {name: linux}
  shareProcessNamespace: true
  securityContext:
    runAsUser: 1000
    runAsGroup: 1000
    runAsNonRoot: true
    fsGroup: 2000
    fsGroupChangePolicy: OnRootMismatch
    supplementalGroups: [3000, 3001]
    supplementalGroupsPolicy: Strict
    seLinuxOptions: {user: system_u, role: system_r, type: container_t, level: "s0:c1,c2"}
    seLinuxChangePolicy: Recursive
    seccompProfile: {type: Localhost, localhostProfile: profiles/web.json}
    appArmorProfile: {type: RuntimeDefault}
    sysctls: [{name: kernel.shm_rmid_forced, value: "1"}, {name: net/ipv4/ip_local_port_range, value: 1024 65535}]
  containers:
  - name: main
    image: "main:1"
    securityContext:
      capabilities: {add: [NET_BIND_SERVICE], drop: [ALL]}
      privileged: false
      allowPrivilegeEscalation: false
      readOnlyRootFilesystem: true
      runAsUser: 1001
      runAsGroup: 1001
      runAsNonRoot: true
      procMount: Default
      seLinuxOptions: {level: s0}
      seccompProfile: {type: RuntimeDefault}
      appArmorProfile: {type: Localhost, localhostProfile: web}
---
apiVersion: v1
kind: Pod
metadata: {name: user-namespace}
spec:
  hostUsers: false
  securityContext: {fsGroupChangePolicy: Always, supplementalGroupsPolicy: Merge, seLinuxChangePolicy: MountOption}
  containers:
  - name: main
    image: "main:1"
    securityContext: {procMount: Unmasked, seccompProfile: {type: Unconfined}, appArmorProfile: {type: Unconfined}}
---
apiVersion: v1
kind: Pod
metadata: {name: windows}
spec:
  os: {name: windows}
  hostNetwork: true
  securityContext:
    windowsOptions: {hostProcess: true, runAsUserName: 'NT AUTHORITY\SYSTEM', gmsaCredentialSpecName: web, gmsaCredentialSpec: "{}"}
  containers:
  - name: main
    image: "main:1"
    securityContext: {windowsOptions: {hostProcess: true, runAsUserName: ContainerUser}}
---
apiVersion: v1
kind: Pod
metadata: {name: host, annotations: {container.apparmor.security.beta.kubernetes.io/agent: localhost/agent}}
spec:
  hostNetwork: true
  hostPID: true
  hostIPC: true
  dnsPolicy: ClusterFirstWithHostNet
  volumes:
  - {name: root, hostPath: {path: /var/lib, type: Directory}}
  - {name: socket, hostPath: {path: /run/cri.sock, type: Socket}}
  containers:
  - name: agent
    image: "agent:1"
    ports: [{containerPort: 9100}, {containerPort: 9101, hostPort: 9101}]
    securityContext: {privileged: true}
    volumeMounts:
    - {name: root, mountPath: /host, mountPropagation: Bidirectional}
    - {name: socket, mountPath: /run/cri.sock, mountPropagation: HostToContainer}
---
apiVersion: v1
kind: Pod
metadata: {name: names}
spec:
  hostname: web-0
  subdomain: web
  setHostnameAsFQDN: true
  dnsPolicy: None
  dnsConfig:
    nameservers: [192.0.2.53, "2001:db8::53"]
    searches: [svc.cluster.local, example.com.]
    options: [{name: ndots, value: "2"}, {name: edns0}]
  hostAliases: [{ip: 192.0.2.7, hostnames: [db, db.example.com]}]
  containers: [{name: main, image: "main:1"}]
---
apiVersion: v1
kind: Pod
metadata: {name: hostname-override}
spec:
  hostnameOverride: web.example.com
  dnsPolicy: Default
  serviceAccount: default
  containers: [{name: main, image: "main@sha256:0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef"}]
---
apiVersion: v1
kind: Pod
metadata: {name: node-affinity}
spec:
  schedulerName: batch-scheduler
  priorityClassName: system-cluster-critical
  priority: 2000000000
  preemptionPolicy: PreemptLowerPriority
  schedulingGates: [{name: example.com/quota}, {name: review}]
  nodeSelector: {kubernetes.io/os: linux}
  tolerations:
  - {key: dedicated, operator: Equal, value: batch, effect: NoSchedule}
  - {key: example.com/slow, operator: Exists, effect: NoExecute, tolerationSeconds: 60}
  - {operator: Exists, effect: PreferNoSchedule}
  affinity:
    nodeAffinity:
      requiredDuringSchedulingIgnoredDuringExecution:
        nodeSelectorTerms:
        - matchExpressions:
          - {key: zone, operator: In, values: [a, b]}
          - {key: gpu, operator: Exists}
          - {key: cores, operator: Gt, values: ["4"]}
        - matchFields: [{key: metadata.name, operator: NotIn, values: [node-3]}]
      preferredDuringSchedulingIgnoredDuringExecution:
      - weight: 10
        preference:
          matchExpressions: [{key: spot, operator: DoesNotExist}, {key: age, operator: Lt, values: ["9"]}, {key: disk, operator: NotIn, values: [hdd]}]
  containers: [{name: main, image: "main:1"}]
---
apiVersion: v1
kind: Pod
metadata: {name: pod-affinity, labels: {app: shop, revision: r1, tenant: t1}}
spec:
  affinity:
    podAffinity:
      requiredDuringSchedulingIgnoredDuringExecution:
      - topologyKey: topology.kubernetes.io/zone
        labelSelector: {matchLabels: {app: cache}}
        namespaces: [shop]
        namespaceSelector: {matchExpressions: [{key: team, operator: Exists}]}
        matchLabelKeys: [revision]
      preferredDuringSchedulingIgnoredDuringExecution:
      - {weight: 1, podAffinityTerm: {topologyKey: rack}}
    podAntiAffinity:
      requiredDuringSchedulingIgnoredDuringExecution:
      - {topologyKey: kubernetes.io/hostname, labelSelector: {}, mismatchLabelKeys: [tenant]}
      preferredDuringSchedulingIgnoredDuringExecution:
      - weight: 100
        podAffinityTerm: {topologyKey: rack, labelSelector: {matchExpressions: [{key: app, operator: In, values: [shop]}]}}
  topologySpreadConstraints:
  - maxSkew: 1
    topologyKey: topology.kubernetes.io/zone
    whenUnsatisfiable: DoNotSchedule
    minDomains: 2
    labelSelector: {matchLabels: {app: shop}}
    matchLabelKeys: [revision]
    nodeAffinityPolicy: Honor
    nodeTaintsPolicy: Ignore
  - {maxSkew: 2, topologyKey: rack, whenUnsatisfiable: ScheduleAnyway, labelSelector: {}}
  containers: [{name: main, image: "main:1"}]
---
apiVersion: v1
kind: Pod
metadata: {name: devices}
spec:
  resourceClaims: [{name: gpu, resourceClaimName: shared-gpu}, {name: nic, resourceClaimTemplateName: nic}]
  containers:
  - name: main
    image: "main:1"
    resources:
      requests: {cpu: "1", memory: 1Gi, ephemeral-storage: 1Gi, hugepages-2Mi: 4Mi, example.com/dongle: "2"}
      limits: {cpu: "1", memory: 1Gi, ephemeral-storage: 2Gi, hugepages-2Mi: 4Mi, example.com/dongle: "2"}
      claims: [{name: gpu, request: first}, {name: nic}]
status:
  phase: Succeeded
  resourceClaimStatuses: [{name: nic, resourceClaimName: devices-nic-x1}]
  extendedResourceClaimStatus:
    resourceClaimName: devices-extended-x1
    requestMappings: [{containerName: main, resourceName: example.com/dongle, requestName: container-0-request-0}]
  containerStatuses:
  - name: main
    image: "main:1"
    imageID: main@sha256:03
    ready: false
    restartCount: 0
    allocatedResourcesStatus:
    - {name: example.com/dongle, resources: [{resourceID: d1, health: Healthy}, {resourceID: d2, health: Unhealthy, message: hot}]}
    - {name: "claim:gpu/first", resources: [{resourceID: g1, health: Unknown}]}
---
apiVersion: v1
kind: Pod
metadata: {name: pod-resources}
spec:
  resources: {requests: {cpu: "1", memory: 256Mi}, limits: {cpu: "2", memory: 512Mi, hugepages-2Mi: 4Mi}}
  initContainers: [{name: setup, image: "setup:1", resources: {requests: {cpu: 500m}}}]
  containers:
  - {name: main, image: "main:1", resources: {limits: {cpu: 500m, memory: 128Mi}}}
  - {name: helper, image: "helper:1"}
status:
  phase: Failed
  allocatedResources: {cpu: "1", memory: 256Mi}
  resources: {requests: {cpu: "1", memory: 256Mi}, limits: {cpu: "2", memory: 512Mi}}
---
apiVersion: v1
kind: Pod
metadata: {name: debugged}
spec:
  volumes: [{name: tools, emptyDir: {}}, {name: raw, persistentVolumeClaim: {claimName: raw}}]
  containers: [{name: main, image: "main:1"}]
  ephemeralContainers:
  - name: shell
    image: "shell:1"
    imagePullPolicy: Never
    terminationMessagePath: /tmp/end
    terminationMessagePolicy: FallbackToLogsOnError
    resources: {}
    targetContainerName: main
    command: [sh]
    args: [-i]
    workingDir: /tools
    stdin: true
    stdinOnce: true
    tty: true
    env: [{name: MODE, value: debug}]
    envFrom: [{configMapRef: {name: settings}}]
    securityContext: {capabilities: {add: [SYS_PTRACE]}}
    volumeMounts: [{name: tools, mountPath: /tools}]
    volumeDevices: [{name: raw, devicePath: /dev/xvda}]
status:
  phase: Running
  ephemeralContainerStatuses:
  - {name: shell, image: "shell:1", imageID: shell@sha256:04, ready: false, restartCount: 0, state: {terminated: {exitCode: 0}}}
---
apiVersion: v1
kind: Pod
metadata: {name: files}
spec:
  volumes:
  - {name: scratch, emptyDir: {medium: Memory, sizeLimit: 1Gi}}
  - {name: tls, secret: {secretName: tls, defaultMode: 256, optional: true, items: [{key: tls.crt, path: certs/tls.crt, mode: 288}]}}
  - {name: settings, configMap: {name: settings, defaultMode: 420, optional: false, items: [{key: app, path: app.yaml}]}}
  - name: about
    downwardAPI:
      defaultMode: 292
      items:
      - {path: labels, fieldRef: {fieldPath: metadata.labels}, mode: 256}
      - {path: cpu, resourceFieldRef: {containerName: main, resource: requests.cpu, divisor: "1"}}
  - {name: model, image: {reference: "models/small:1", pullPolicy: IfNotPresent}}
  containers:
  - name: main
    image: "main:1"
    volumeMounts:
    - {name: scratch, mountPath: /tmp, subPathExpr: $(POD)}
    - {name: tls, mountPath: /etc/tls, readOnly: true, recursiveReadOnly: Enabled, mountPropagation: None}
    - {name: settings, mountPath: /etc/app.yaml, subPath: app.yaml, readOnly: true, recursiveReadOnly: IfPossible}
    - {name: about, mountPath: /etc/about, recursiveReadOnly: Disabled}
    - {name: model, mountPath: /model}
---
apiVersion: v1
kind: Pod
metadata: {name: projected}
spec:
  serviceAccountName: default
  volumes:
  - name: all
    projected:
      defaultMode: 288
      sources:
      - secret: {name: tls, optional: true, items: [{key: tls.key, path: tls.key, mode: 256}]}
      - configMap: {name: settings, optional: true, items: [{key: app, path: app.yaml}]}
      - downwardAPI: {items: [{path: name, fieldRef: {fieldPath: metadata.name}}]}
      - serviceAccountToken: {audience: vault, expirationSeconds: 7200, path: token}
      - clusterTrustBundle: {name: roots, optional: true, path: roots.pem}
      - clusterTrustBundle: {signerName: example.com/web, labelSelector: {matchLabels: {live: "true"}}, path: web.pem}
      - podCertificate: {signerName: example.com/web, keyType: ED25519, maxExpirationSeconds: 7200, credentialBundlePath: bundle.pem, userAnnotations: {example.com/use: web}}
      - podCertificate: {signerName: example.com/db, keyType: ECDSAP256, keyPath: db.key, certificateChainPath: db.crt}
  containers: [{name: main, image: "main:1"}]
---
apiVersion: v1
kind: Pod
metadata: {name: claims}
spec:
  volumes:
  - {name: data, persistentVolumeClaim: {claimName: data, readOnly: true}}
  - {name: raw, persistentVolumeClaim: {claimName: raw}}
  - name: cache
    ephemeral:
      volumeClaimTemplate:
        metadata: {labels: {use: cache}, annotations: {note: temporary}}
        spec: {accessModes: [ReadWriteOnce], storageClassName: fast, resources: {requests: {storage: 1Gi}}}
  - {name: vault, csi: {driver: secrets.example.com, readOnly: true, fsType: ext4, volumeAttributes: {class: web}, nodePublishSecretRef: {name: vault}}}
  containers:
  - name: main
    image: "main:1"
    volumeMounts: [{name: data, mountPath: /data}]
    volumeDevices: [{name: raw, devicePath: /dev/xvda}]
---
apiVersion: v1
kind: Pod
metadata: {name: network-disks}
spec:
  volumes:
  - {name: nfs, nfs: {server: nfs.example.com, path: /export, readOnly: true}}
  - name: iscsi
    iscsi:
      targetPortal: "192.0.2.9:3260"
      portals: ["192.0.2.10:3260"]
      iqn: "iqn.2001-04.com.example:disk1"
      initiatorName: "iqn.2001-04.com.example:node1"
      lun: 1
      iscsiInterface: eth0
      fsType: ext4
      readOnly: true
      chapAuthDiscovery: true
      chapAuthSession: true
      secretRef: {name: chap}
  - {name: fc, fc: {targetWWNs: [500a0982991b8dc5], lun: 2, fsType: ext4, readOnly: true}}
  - {name: fc-by-id, fc: {wwids: [3600508b400105e21]}}
  - {name: gluster, glusterfs: {endpoints: gluster, path: volume, readOnly: true}}
  - {name: rbd, rbd: {monitors: ["192.0.2.11:6789"], image: disk, pool: kube, user: kube, keyring: /etc/keyring, fsType: ext4, readOnly: true, secretRef: {name: ceph}}}
  - {name: ceph, cephfs: {monitors: ["192.0.2.11:6789"], path: /shop, user: kube, secretFile: /etc/ceph.secret, readOnly: true, secretRef: {name: ceph}}}
  - {name: flex, flexVolume: {driver: example.com/lvm, fsType: ext4, readOnly: true, options: {size: 1g}, secretRef: {name: lvm}}}
  - {name: git, gitRepo: {repository: "https://example.com/shop.git", revision: main, directory: shop}}
  containers: [{name: main, image: "main:1"}]
---
apiVersion: v1
kind: Pod
metadata: {name: vendor-disks}
spec:
  volumes:
  - {name: gce, gcePersistentDisk: {pdName: disk, fsType: ext4, partition: 1, readOnly: true}}
  - {name: aws, awsElasticBlockStore: {volumeID: vol-1, fsType: ext4, partition: 1, readOnly: true}}
  - {name: cinder, cinder: {volumeID: vol-2, fsType: ext4, readOnly: true, secretRef: {name: cinder}}}
  - {name: flocker, flocker: {datasetName: shop}}
  - {name: flocker-by-id, flocker: {datasetUUID: d846b09d-223d-43df-ab5b-d6db2206a0e4}}
  - {name: share, azureFile: {secretName: azure, shareName: shop, readOnly: true}}
  - {name: blob, azureDisk: {diskName: disk, diskURI: "https://example.com/vhds/disk.vhd", cachingMode: ReadOnly, fsType: xfs, readOnly: true, kind: Dedicated}}
  - {name: vsphere, vsphereVolume: {volumePath: "[store] disk.vmdk", fsType: ext4, storagePolicyName: gold, storagePolicyID: p1}}
  - {name: quobyte, quobyte: {registry: "registry.example.com:7861", volume: shop, user: root, group: root, tenant: shop, readOnly: true}}
  - {name: photon, photonPersistentDisk: {pdID: disk, fsType: ext4}}
  - {name: portworx, portworxVolume: {volumeID: disk, fsType: ext4, readOnly: true}}
  - name: scaleio
    scaleIO: {gateway: "https://example.com/api", system: scaleio, volumeName: disk, secretRef: {name: scaleio}, sslEnabled: true, protectionDomain: a, storagePool: b, storageMode: ThickProvisioned, fsType: ext4, readOnly: true}
  - {name: storageos, storageos: {volumeName: disk, volumeNamespace: shop, fsType: ext4, readOnly: true, secretRef: {name: storageos}}}
  containers: [{name: main, image: "main:1"}]
---
# Kubernetes drops most of these fields, because their feature gates are off by default.
apiVersion: v1
kind: Pod
metadata: {name: feature-gates}
spec:
  os: {name: linux}
  serviceAccountName: default
  schedulingGroup: {podGroupName: workers}
  evictionResponders: [{name: example.com/migrator, priority: 10}]
  volumes:
  - {name: scratch, emptyDir: {mode: 448}}
  - {name: tls, secret: {secretName: tls, defaultUser: 1000, items: [{key: tls.crt, path: tls.crt, user: 1001}]}}
  - {name: settings, configMap: {name: settings, defaultUser: 1000}}
  - {name: about, downwardAPI: {defaultUser: 1000, items: [{path: name, fieldRef: {fieldPath: metadata.name}, user: 1001}]}}
  - name: all
    projected:
      defaultUser: 1000
      sources:
      - serviceAccountToken: {path: token, user: 1001}
      - clusterTrustBundle: {name: roots, path: roots.pem, user: 1001}
      - podCertificate: {signerName: example.com/web, keyType: ED25519, credentialBundlePath: bundle.pem, user: 1001}
  containers:
  - name: main
    image: "main:1"
    lifecycle: {stopSignal: SIGINT}
    livenessProbe: {httpGet: {port: 8080, protocol: HTTP2}}
    readinessProbe: {grpc: {port: 9000, mode: TLS}}
    volumeMounts: [{name: scratch, mountPath: /tmp, bindMountOptions: [noexec]}]
status:
  resize: InProgress
  nodeAllocatableResourceClaimStatuses:
  - {resourceClaimName: cores, containers: [main], mapping: [{name: cpu, quantity: "2"}], overhead: [{name: memory, perPod: 1Mi, perContainer: 1Mi}]}
  volumeHealth:
  - {name: scratch, lastTransitionTime: "2026-01-01T00:00:00Z", healthConditions: [{status: Degraded, reason: Slow, message: slow}]}
  containerStatuses:
  - name: main
    image: "main:1"
    imageID: main@sha256:05
    ready: true
    restartCount: 0
    stopSignal: SIGINT
    volumeMounts: [{name: scratch, mountPath: /tmp, volumeStatus: {image: {imageRef: "models/small@sha256:06"}}}]
