apiVersion: v1
kind: LimitRange
metadata: {name: limits}
spec:
  limits:
  - type: Container
    min: {cpu: 10m, memory: 4Mi}
    defaultRequest: {cpu: 100m, memory: 64Mi}
    default: {cpu: 500m, memory: 256Mi}
    max: {cpu: "2", memory: 1Gi, example.com/gpu: "2"}
    maxLimitRequestRatio: {cpu: "10"}
  - type: Pod
    min: {cpu: 10m}
    max: {cpu: "4", ephemeral-storage: 10Gi}
  - type: PersistentVolumeClaim
    min: {storage: 1Mi}
    max: {storage: 100Gi}
