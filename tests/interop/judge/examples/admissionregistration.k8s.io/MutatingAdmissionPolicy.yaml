apiVersion: admissionregistration.k8s.io/v1
kind: MutatingAdmissionPolicy
metadata: {name: applies}
spec:
  failurePolicy: Ignore
  reinvocationPolicy: IfNeeded
  paramKind: {apiVersion: rules.example.com/v1, kind: Limit}
  matchConstraints:
    matchPolicy: Exact
    resourceRules:
    - {operations: [CREATE, UPDATE], apiGroups: [unserved.example.com], apiVersions: [v1], resources: [gears]}
    excludeResourceRules:
    - {operations: [CONNECT], apiGroups: [unserved.example.com], apiVersions: [v1], resources: [gears], resourceNames: [big]}
  matchConditions:
  - {name: has-none, expression: "!has(object.spec.teeth)"}
  variables:
  - {name: teeth, expression: "params.spec.teeth"}
  mutations:
  - patchType: ApplyConfiguration
    applyConfiguration: {expression: "Object{spec: Object.spec{teeth: variables.teeth}}"}
---
apiVersion: admissionregistration.k8s.io/v1
kind: MutatingAdmissionPolicy
metadata: {name: patches}
spec:
  reinvocationPolicy: Never
  matchConstraints:
    resourceRules:
    - {operations: ["*"], apiGroups: [unserved.example.com], apiVersions: [v1], resources: [gears]}
  mutations:
  - patchType: JSONPatch
    jsonPatch: {expression: "[JSONPatch{op: 'add', path: '/spec/teeth', value: 12}]"}
