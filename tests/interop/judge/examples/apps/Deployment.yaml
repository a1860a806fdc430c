apiVersion: apps/v1
kind: Deployment
metadata: {name: rolling, labels: {app: shop}, annotations: {deployment.kubernetes.io/revision: "1"}}
spec:
  replicas: 3
  minReadySeconds: 5
  revisionHistoryLimit: 2
  progressDeadlineSeconds: 120
  paused: true
  strategy: {type: RollingUpdate, rollingUpdate: {maxUnavailable: 0, maxSurge: 50%}}
  selector: {matchLabels: {app: shop}, matchExpressions: [{key: tier, operator: In, values: [web]}]}
  template:
    metadata: {labels: {app: shop, tier: web}, annotations: {note: web}}
    spec:
      restartPolicy: Always
      serviceAccountName: shop
      volumes: [{name: settings, configMap: {name: settings}}]
      containers:
      - name: web
        image: "web:1"
        ports: [{name: http, containerPort: 80}]
        env: [{name: MODE, value: live}]
        resources: {requests: {cpu: 100m}, limits: {memory: 128Mi}}
        volumeMounts: [{name: settings, mountPath: /etc/shop}]
        readinessProbe: {httpGet: {path: /readyz, port: http}}
status:
  observedGeneration: 1
  replicas: 4
  updatedReplicas: 2
  readyReplicas: 3
  availableReplicas: 2
  unavailableReplicas: 1
  terminatingReplicas: 1
  collisionCount: 1
  conditions: [{type: Available, status: "True", lastUpdateTime: "2026-01-01T00:00:00Z", lastTransitionTime: "2026-01-01T00:00:00Z", reason: MinimumReplicasAvailable, message: available}]
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: recreated}
spec:
  strategy: {type: Recreate}
  selector: {matchLabels: {app: shop}}
  template:
    metadata: {labels: {app: shop}}
    spec: {containers: [{name: main, image: "main:1"}]}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: half-given}
spec:
  strategy: {rollingUpdate: {maxUnavailable: 10%}}
  selector: {matchLabels: {app: shop}}
  template:
    metadata: {labels: {app: shop}}
    spec: {containers: [{name: main, image: "main:1"}]}
