apiVersion: admissionregistration.k8s.io/v1
kind: MutatingAdmissionPolicyBinding
metadata: {name: by-name}
spec:
  policyName: absent.example.com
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
kind: MutatingAdmissionPolicyBinding
metadata: {name: by-selector}
spec:
  policyName: absent.example.com
  paramRef:
    selector:
      matchLabels: {limits: strict}
    parameterNotFoundAction: Allow
