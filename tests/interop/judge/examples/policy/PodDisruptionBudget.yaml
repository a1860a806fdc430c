apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {name: at-least}
spec:
  minAvailable: 2
  selector: {matchLabels: {app: shop}}
  unhealthyPodEvictionPolicy: IfHealthyBudget
status:
  observedGeneration: 1
  disruptedPods: {shop-1: "2026-01-01T00:00:00Z"}
  disruptionsAllowed: 1
  currentHealthy: 3
  desiredHealthy: 2
  expectedPods: 3
  conditions: [{type: DisruptionAllowed, status: "True", observedGeneration: 1, lastTransitionTime: "2026-01-01T00:00:00Z", reason: SufficientPods, message: enough}]
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {name: at-most}
spec:
  maxUnavailable: 25%
  selector: {matchExpressions: [{key: app, operator: NotIn, values: [test]}]}
  unhealthyPodEvictionPolicy: AlwaysAllow
