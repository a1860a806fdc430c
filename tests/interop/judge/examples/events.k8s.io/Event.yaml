apiVersion: events.k8s.io/v1
kind: Event
metadata: {name: web.17c}
regarding: {kind: Pod, namespace: judge, name: web, apiVersion: v1}
related: {kind: Node, name: node-a}
eventTime: "2026-01-02T03:04:05.000006Z"
series: {count: 3, lastObservedTime: "2026-01-02T03:05:05.000006Z"}
action: Binding
reason: Scheduled
note: assigned to node-a
type: Normal
reportingController: example.com/scheduler
reportingInstance: scheduler-1
---
apiVersion: events.k8s.io/v1
kind: Event
metadata: {name: web.17d}
regarding: {kind: Pod, namespace: judge, name: web}
eventTime: "2026-01-02T03:04:05.000006Z"
action: Pulling
deprecatedCount: 0
deprecatedSource: {}
reason: Failed
type: Warning
reportingController: kubelet
reportingInstance: node-a
