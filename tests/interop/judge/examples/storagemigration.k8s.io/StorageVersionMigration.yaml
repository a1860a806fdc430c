apiVersion: storagemigration.k8s.io/v1
kind: StorageVersionMigration
metadata: {name: deployments}
spec:
  resource: {group: apps, resource: deployments}
status:
  resourceVersion: "42"
  conditions:
  - {type: Running, status: "True", reason: Started, message: under way, lastTransitionTime: "2026-01-02T03:04:05Z"}
