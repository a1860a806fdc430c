apiVersion: v1
kind: Namespace
metadata: {name: shop, labels: {team: sales}}
spec: {finalizers: [kubernetes, example.com/archive]}
status:
  phase: Active
  conditions:
  - {type: NamespaceContentRemaining, status: "False", reason: ContentRemoved, message: none, lastTransitionTime: "2026-01-02T03:04:05Z"}
