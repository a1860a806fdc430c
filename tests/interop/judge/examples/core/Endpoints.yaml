apiVersion: v1
kind: Endpoints
metadata: {name: web}
subsets:
- addresses:
  - ip: 10.1.0.4
    hostname: web-0
    nodeName: node-a
    targetRef: {kind: Pod, namespace: shop, name: web-0, uid: 0b0e3f0c-6f3e-4c0a-9d55-0a1b2c3d4e5f, apiVersion: v1, resourceVersion: "7", fieldPath: spec}
  - {ip: "2001:db8::4"}
  notReadyAddresses: [{ip: 10.1.0.5}]
  ports:
  - {name: http, port: 8080, protocol: TCP, appProtocol: http}
  - {name: dns, port: 53, protocol: UDP}
  - {name: signal, port: 2905, protocol: SCTP}
- notReadyAddresses: [{ip: 10.1.0.6}]
  ports: [{port: 80}]
