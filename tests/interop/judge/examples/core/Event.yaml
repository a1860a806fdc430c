apiVersion: v1
kind: Event
metadata: {name: node-a.17a}
involvedObject: {kind: Service, namespace: judge, name: web, apiVersion: v1, uid: 0b0e3f0c-6f3e-4c0a-9d55-0a1b2c3d4e5f}
reason: Unreachable
message: no endpoint is ready
type: Warning
source: {component: kubelet, host: node-a}
count: 2
firstTimestamp: "2026-01-02T03:04:05Z"
lastTimestamp: "2026-01-02T03:05:05Z"
---
apiVersion: v1
kind: Event
metadata: {name: web.17b}
involvedObject: {kind: Pod, namespace: judge, name: web, fieldPath: spec, resourceVersion: "7"}
related: {kind: Node, name: node-a}
eventTime: "2026-01-02T03:04:05.000006Z"
series: {count: 3, lastObservedTime: "2026-01-02T03:05:05.000006Z"}
action: Binding
reason: Scheduled
message: assigned to node-a
type: Normal
reportingComponent: example.com/scheduler
reportingInstance: scheduler-1
