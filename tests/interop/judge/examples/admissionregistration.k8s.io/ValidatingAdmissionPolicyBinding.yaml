apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata: {name: by-name}
spec:
  policyName: absent.example.com
  validationActions: [Deny, Audit]
  paramRef: {name: limits, namespace: default, parameterNotFoundAction: Deny}
  matchResources:
    matchPolicy: Exact
    namespaceSelector:
      matchLabels: {reviewed: "yes"}
    objectSelector:
      matchExpressions: [{key: tier, operator: Exists}]
    resourceRules:
    - {operations: [CREATE], apiGroups: [unserved.example.com], apiVersions: [v1], resources: [gears], resourceNames: [big]}
    excludeResourceRules:
    - {operations: [UPDATE], apiGroups: [unserved.example.com], apiVersions: [v1], resources: [gears/status], scope: Namespaced}
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata: {name: by-selector}
spec:
  policyName: absent.example.com
  validationActions: [Warn]
  paramRef:
    selector:
      matchLabels: {limits: strict}
    parameterNotFoundAction: Allow
