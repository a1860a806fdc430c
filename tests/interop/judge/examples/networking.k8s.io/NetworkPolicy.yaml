apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: web}
spec:
  podSelector: {matchLabels: {app: web}, matchExpressions: [{key: tier, operator: In, values: [front]}]}
  policyTypes: [Ingress, Egress]
  ingress:
  - from:
    - ipBlock: {cidr: 10.1.0.0/16, except: [10.1.2.0/24]}
    - {namespaceSelector: {matchLabels: {team: sales}}, podSelector: {matchLabels: {app: cart}}}
    ports: [{protocol: TCP, port: 8000, endPort: 8080}, {port: http}]
  egress:
  - to:
    - ipBlock: {cidr: "2001:db8::/32", except: ["2001:db8:1::/48"]}
    - podSelector: {matchExpressions: [{key: app, operator: Exists}]}
    ports: [{protocol: UDP, port: 53}, {protocol: SCTP}]
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: deny}
spec: {podSelector: {}}
