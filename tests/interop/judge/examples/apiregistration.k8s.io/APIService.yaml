apiVersion: apiregistration.k8s.io/v1
kind: APIService
metadata: {name: v1.local.example.com}
spec: {group: local.example.com, version: v1, groupPriorityMinimum: 100, versionPriority: 10}
status:
  conditions:
  - {type: Available, status: "True", reason: Local, message: Local APIServices are always available, lastTransitionTime: "2025-01-02T03:04:05Z"}
---
apiVersion: apiregistration.k8s.io/v1
kind: APIService
metadata: {name: v1beta1.trusted.example.com}
spec:
  group: trusted.example.com
  version: v1beta1
  groupPriorityMinimum: 100
  versionPriority: 10
  service: {namespace: absent, name: absent, port: 8443}
  caBundle: Y2E=
---
apiVersion: apiregistration.k8s.io/v1
kind: APIService
metadata: {name: v2.unchecked.example.com}
spec:
  group: unchecked.example.com
  version: v2
  groupPriorityMinimum: 20000
  versionPriority: 1000
  service: {namespace: absent, name: absent}
  insecureSkipTLSVerify: true
