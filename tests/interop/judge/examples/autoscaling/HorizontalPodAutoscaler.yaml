apiVersion: autoscaling/v2
kind: HorizontalPodAutoscaler
metadata: {name: metrics}
spec:
  scaleTargetRef: {apiVersion: apps/v1, kind: Deployment, name: shop}
  minReplicas: 2
  maxReplicas: 10
  metrics:
  - {type: Resource, resource: {name: cpu, target: {type: Utilization, averageUtilization: 60}}}
  - {type: ContainerResource, containerResource: {name: memory, container: web, target: {type: AverageValue, averageValue: 100Mi}}}
  - {type: Pods, pods: {metric: {name: requests, selector: {matchLabels: {verb: GET}}}, target: {type: AverageValue, averageValue: 1k}}}
  - type: Object
    object: {describedObject: {apiVersion: networking.k8s.io/v1, kind: Ingress, name: shop}, metric: {name: hits}, target: {type: Value, value: 10k}}
  - {type: External, external: {metric: {name: queue}, target: {type: Value, value: "30"}}}
status:
  observedGeneration: 1
  lastScaleTime: "2026-01-01T00:00:00Z"
  currentReplicas: 3
  desiredReplicas: 4
  currentMetrics:
  - {type: Resource, resource: {name: cpu, current: {averageUtilization: 70, averageValue: 70m}}}
  - {type: ContainerResource, containerResource: {name: memory, container: web, current: {averageValue: 90Mi}}}
  - {type: Pods, pods: {metric: {name: requests}, current: {averageValue: "900"}}}
  - {type: Object, object: {describedObject: {kind: Ingress, name: shop}, metric: {name: hits}, current: {value: 9k}}}
  - {type: External, external: {metric: {name: queue}, current: {value: "20"}}}
  conditions: [{type: AbleToScale, status: "True", observedGeneration: 1, lastTransitionTime: "2026-01-01T00:00:00Z", reason: ReadyForNewScale, message: ready}]
---
apiVersion: autoscaling/v2
kind: HorizontalPodAutoscaler
metadata: {name: behavior}
spec:
  scaleTargetRef: {apiVersion: v1, kind: ReplicationController, name: shop}
  maxReplicas: 10
  behavior:
    scaleUp: {stabilizationWindowSeconds: 30, selectPolicy: Max, tolerance: 50m, policies: [{type: Pods, value: 2, periodSeconds: 60}]}
    scaleDown: {stabilizationWindowSeconds: 600, selectPolicy: Min, policies: [{type: Percent, value: 10, periodSeconds: 60}]}
---
apiVersion: autoscaling/v2
kind: HorizontalPodAutoscaler
metadata: {name: half-given}
spec:
  scaleTargetRef: {apiVersion: apps/v1, kind: StatefulSet, name: database}
  maxReplicas: 5
  behavior: {scaleDown: {selectPolicy: Disabled}}
---
apiVersion: autoscaling/v1
kind: HorizontalPodAutoscaler
metadata: {name: first-version}
spec:
  scaleTargetRef: {apiVersion: apps/v1, kind: Deployment, name: shop}
  minReplicas: 2
  maxReplicas: 10
  targetCPUUtilizationPercentage: 60
status: {observedGeneration: 1, lastScaleTime: "2026-01-01T00:00:00Z", currentReplicas: 3, desiredReplicas: 4, currentCPUUtilizationPercentage: 70}
---
apiVersion: autoscaling/v2
kind: HorizontalPodAutoscaler
metadata: {name: to-zero}
spec:
  scaleTargetRef: {apiVersion: apps/v1, kind: Deployment, name: shop}
  minReplicas: 0
  maxReplicas: 5
  metrics:
  - {type: External, external: {metric: {name: queue, selector: {matchLabels: {topic: orders}}}, target: {type: AverageValue, averageValue: "30"}}}
