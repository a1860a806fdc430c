apiVersion: v1
kind: PodTemplate
metadata: {name: sandboxed}
template:
  metadata: {labels: {app: shop}, annotations: {note: sandboxed}}
  spec:
    runtimeClassName: sandbox
    overhead: {cpu: 250m, memory: 120Mi}
    priorityClassName: low
    priority: 10
    preemptionPolicy: Never
    serviceAccountName: shop
    hostNetwork: true
    volumes:
    - {name: logs, hostPath: {path: /var/log/shop, type: DirectoryOrCreate}}
    - {name: lock, hostPath: {path: /run/shop.lock, type: FileOrCreate}}
    - {name: hosts, hostPath: {path: /etc/hosts, type: File}}
    - {name: random, hostPath: {path: /dev/random, type: CharDevice}}
    - {name: disk, hostPath: {path: /dev/sda, type: BlockDevice}}
    - {name: pages, emptyDir: {medium: HugePages}}
    - {name: implied}
    containers:
    - {name: main, image: "main:1", ports: [{containerPort: 80}], resources: {limits: {cpu: "1"}}}
---
apiVersion: v1
kind: PodTemplate
metadata: {name: annotated}
template:
  metadata:
    labels: {revision: r1}
    annotations:
      seccomp.security.alpha.kubernetes.io/pod: runtime/default
      container.seccomp.security.alpha.kubernetes.io/main: localhost/main.json
      container.apparmor.security.beta.kubernetes.io/main: runtime/default
      controller.kubernetes.io/pod-deletion-cost: "-5"
      scheduler.alpha.kubernetes.io/tolerations: '[{"key":"a","operator":"Exists"}]'
  spec:
    topologySpreadConstraints:
    - {maxSkew: 1, topologyKey: zone, whenUnsatisfiable: DoNotSchedule, labelSelector: {matchLabels: {app: shop}}, matchLabelKeys: [revision]}
    containers: [{name: main, image: "main:1"}]
