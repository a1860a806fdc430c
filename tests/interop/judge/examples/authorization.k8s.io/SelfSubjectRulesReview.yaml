apiVersion: authorization.k8s.io/v1
kind: SelfSubjectRulesReview
spec: {namespace: judge}
---
apiVersion: authorization.k8s.io/v1
kind: SelfSubjectRulesReview
metadata: {}
spec: {namespace: default}
status:
  incomplete: true
  evaluationError: none
  resourceRules: [{verbs: [get], apiGroups: [""], resources: [pods], resourceNames: [web]}]
  nonResourceRules: [{verbs: [get], nonResourceURLs: [/chosen]}]
