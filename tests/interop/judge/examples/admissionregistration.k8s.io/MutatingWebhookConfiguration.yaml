apiVersion: admissionregistration.k8s.io/v1
kind: MutatingWebhookConfiguration
metadata: {name: by-url}
webhooks:
- name: first.hooks.example.com
  clientConfig: {url: "https://127.0.0.1:1/review", caBundle: Y2E=}
  admissionReviewVersions: [v1, v1beta1]
  sideEffects: None
  failurePolicy: Ignore
  matchPolicy: Exact
  timeoutSeconds: 5
  reinvocationPolicy: IfNeeded
  rules:
  - {operations: [CREATE, UPDATE], apiGroups: [unserved.example.com], apiVersions: [v1], resources: [gears, gears/status], scope: Namespaced}
  - {operations: [DELETE, CONNECT], apiGroups: [unserved.example.com], apiVersions: ["*"], resources: ["*"], scope: Cluster}
  matchConditions:
  - {name: not-a-node, expression: "!request.userInfo.username.startsWith('system:node:')"}
---
apiVersion: admissionregistration.k8s.io/v1
kind: MutatingWebhookConfiguration
metadata: {name: by-service}
webhooks:
- name: second.hooks.example.com
  clientConfig:
    service: {namespace: hooks, name: reviewer, path: /review/gears, port: 8443}
  admissionReviewVersions: [v1]
  sideEffects: NoneOnDryRun
  failurePolicy: Fail
  matchPolicy: Equivalent
  reinvocationPolicy: Never
  namespaceSelector:
    matchLabels: {reviewed: "yes"}
  objectSelector:
    matchExpressions: [{key: tier, operator: In, values: [web]}]
  rules:
  - {operations: ["*"], apiGroups: [unserved.example.com], apiVersions: [v1], resources: ["*/*"], scope: "*"}
- name: third.hooks.example.com
  clientConfig:
    service: {namespace: hooks, name: reviewer}
  admissionReviewVersions: [v1]
  sideEffects: None
