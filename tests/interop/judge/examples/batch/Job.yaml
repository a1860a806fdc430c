apiVersion: batch/v1
kind: Job
metadata: {name: complete}
spec:
  parallelism: 2
  completions: 2
  completionMode: NonIndexed
  backoffLimit: 3
  activeDeadlineSeconds: 600
  ttlSecondsAfterFinished: 60
  podReplacementPolicy: TerminatingOrFailed
  template:
    metadata: {labels: {app: report}}
    spec: {restartPolicy: OnFailure, containers: [{name: main, image: "main:1"}]}
status:
  startTime: "2026-01-01T00:00:00Z"
  completionTime: "2026-01-01T00:01:00Z"
  succeeded: 2
  failed: 1
  ready: 0
  terminating: 0
  conditions:
  - {type: SuccessCriteriaMet, status: "True", lastProbeTime: "2026-01-01T00:00:00Z", lastTransitionTime: "2026-01-01T00:00:00Z", reason: CompletionsReached, message: done}
  - {type: Complete, status: "True"}
---
apiVersion: batch/v1
kind: Job
metadata: {name: indexed}
spec:
  completionMode: Indexed
  completions: 8
  parallelism: 4
  backoffLimitPerIndex: 1
  maxFailedIndexes: 3
  podReplacementPolicy: Failed
  podFailurePolicy:
    rules:
    - {action: FailJob, onExitCodes: {containerName: main, operator: In, values: [1, 42]}}
    - {action: FailIndex, onExitCodes: {operator: NotIn, values: [0, 2]}}
    - {action: Ignore, onPodConditions: [{type: DisruptionTarget, status: "True"}]}
    - {action: Count, onPodConditions: [{type: example.com/broken}]}
  successPolicy: {rules: [{succeededIndexes: "0,2-4", succeededCount: 2}, {succeededCount: 6}]}
  template:
    spec: {restartPolicy: Never, containers: [{name: main, image: "main:1"}]}
status:
  startTime: "2026-01-01T00:00:00Z"
  active: 2
  ready: 1
  terminating: 1
  succeeded: 3
  failed: 2
  completedIndexes: "0,5-6"
  failedIndexes: "1"
  uncountedTerminatedPods: {succeeded: [pod-1], failed: [pod-2]}
---
apiVersion: batch/v1
kind: Job
metadata: {name: suspended}
spec:
  suspend: true
  managedBy: example.com/queue
  manualSelector: true
  selector: {matchLabels: {run: one}}
  template:
    metadata: {labels: {run: one}}
    spec:
      restartPolicy: Never
      nodeSelector: {pool: batch}
      containers: [{name: main, image: "main:1", resources: {requests: {cpu: "1"}}}]
status:
  conditions: [{type: Suspended, status: "True"}]
---
apiVersion: batch/v1
kind: Job
metadata: {name: failed}
spec:
  template:
    spec: {restartPolicy: Never, containers: [{name: main, image: "main:1"}]}
status:
  startTime: "2026-01-01T00:00:00Z"
  failed: 7
  conditions: [{type: FailureTarget, status: "True"}, {type: Failed, status: "True", reason: BackoffLimitExceeded}]
---
# Kubernetes drops most of these fields, because their feature gates are off by default.
apiVersion: batch/v1
kind: Job
metadata: {name: feature-gates}
spec:
  scheduling:
    schedulingPolicy: {gang: {minCount: 1}}
    disruptionMode: {all: {}}
    schedulingConstraints: {topology: [{key: rack}]}
    resourceClaims: [{name: gpu, resourceClaimName: shared-gpu}, {name: nic, resourceClaimTemplateName: nic}]
  template:
    spec: {restartPolicy: Never, containers: [{name: main, image: "main:1"}]}
