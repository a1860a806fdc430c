apiVersion: apps/v1
kind: DaemonSet
metadata: {name: surging}
spec:
  minReadySeconds: 5
  revisionHistoryLimit: 2
  updateStrategy: {type: RollingUpdate, rollingUpdate: {maxUnavailable: 0, maxSurge: 10%}}
  selector: {matchLabels: {app: shop}}
  template:
    metadata: {labels: {app: shop}}
    spec: {containers: [{name: main, image: "main:1"}]}
status:
  currentNumberScheduled: 3
  numberMisscheduled: 1
  desiredNumberScheduled: 3
  numberReady: 2
  observedGeneration: 1
  updatedNumberScheduled: 2
  numberAvailable: 2
  numberUnavailable: 1
  collisionCount: 1
  conditions: [{type: Rolling, status: "True", lastTransitionTime: "2026-01-01T00:00:00Z", reason: Updating, message: updates}]
---
apiVersion: apps/v1
kind: DaemonSet
metadata: {name: on-delete}
spec:
  updateStrategy: {type: OnDelete}
  selector: {matchLabels: {app: shop}}
  template:
    metadata: {labels: {app: shop}}
    spec: {containers: [{name: main, image: "main:1"}]}
---
apiVersion: apps/v1
kind: DaemonSet
metadata: {name: half-given}
spec:
  updateStrategy: {rollingUpdate: {maxUnavailable: 2}}
  selector: {matchLabels: {app: shop}}
  template:
    metadata: {labels: {app: shop}}
    spec: {containers: [{name: main, image: "main:1"}]}
