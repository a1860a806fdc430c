apiVersion: discovery.k8s.io/v1
kind: EndpointSlice
metadata: {name: web-4, labels: {kubernetes.io/service-name: web}}
addressType: IPv4
endpoints:
- addresses: [10.1.0.4]
  conditions: {ready: true, serving: true, terminating: false}
  hostname: web-0
  nodeName: node-a
  zone: a
  targetRef: {kind: Pod, name: web-0}
  hints: {forZones: [{name: a}], forNodes: [{name: node-a}]}
- addresses: [10.1.0.5, 10.1.0.6]
  deprecatedTopology: {kubernetes.io/hostname: node-b}
ports:
- {name: http, port: 8080, protocol: TCP, appProtocol: http}
- {name: dns, port: 53, protocol: UDP}
- {name: signal, port: 2905, protocol: SCTP}
---
apiVersion: discovery.k8s.io/v1
kind: EndpointSlice
metadata: {name: web-6}
addressType: IPv6
endpoints: [{addresses: ["2001:db8::4"]}]
ports: [{port: 80}]
---
apiVersion: discovery.k8s.io/v1
kind: EndpointSlice
metadata: {name: web-names}
addressType: FQDN
endpoints: [{addresses: [web.example.com]}]
