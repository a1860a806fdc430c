apiVersion: networking.k8s.io/v1
kind: IPAddress
metadata: {name: 192.0.2.33}
spec:
  parentRef: {group: gateway.networking.k8s.io, resource: gateways, namespace: shop, name: public}
---
apiVersion: networking.k8s.io/v1
kind: IPAddress
metadata: {name: "2001:db8::33"}
spec:
  parentRef: {resource: nodes, name: node-a}
