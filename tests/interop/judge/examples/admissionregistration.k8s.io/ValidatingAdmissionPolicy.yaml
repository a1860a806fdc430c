apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata: {name: with-parameters}
spec:
  failurePolicy: Ignore
  paramKind: {apiVersion: v1, kind: ConfigMap}
  matchConstraints:
    matchPolicy: Exact
    namespaceSelector:
      matchLabels: {reviewed: "yes"}
    objectSelector:
      matchExpressions: [{key: tier, operator: NotIn, values: [test]}]
    resourceRules:
    - {operations: [CREATE, UPDATE], apiGroups: [unserved.example.com], apiVersions: [v1], resources: [gears], resourceNames: [big], scope: Namespaced}
    excludeResourceRules:
    - {operations: [DELETE], apiGroups: [unserved.example.com], apiVersions: ["*"], resources: ["*"]}
  matchConditions:
  - {name: has-limit, expression: "has(params.data.teeth)"}
  variables:
  - {name: most, expression: "int(params.data.teeth)"}
  validations:
  - {expression: "object.spec.teeth <= variables.most", message: too many teeth, reason: Forbidden}
  - {expression: "object.spec.teeth > 2", messageExpression: "'too few for ' + request.name", reason: Invalid}
  - {expression: "size(object.spec.notes) < 100", reason: RequestEntityTooLarge}
status:
  observedGeneration: 1
  typeChecking:
    expressionWarnings:
    - {fieldRef: "spec.validations[0].expression", warning: no such field}
  conditions:
  - {type: Checked, status: "True", reason: Done, message: checked, observedGeneration: 1, lastTransitionTime: "2025-01-02T03:04:05Z"}
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata: {name: only-audits}
spec:
  matchConstraints:
    resourceRules:
    - {operations: ["*"], apiGroups: [unserved.example.com], apiVersions: [v1], resources: [gears]}
  auditAnnotations:
  - {key: teeth, valueExpression: "string(object.spec.teeth)"}
