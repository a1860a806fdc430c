apiVersion: v1
kind: Service
metadata: {name: web, labels: {app: web}}
spec:
  selector: {app: web, example.com/tier: front}
  ports:
  - {name: http, port: 80, targetPort: 8080, protocol: TCP, appProtocol: http}
  - {name: dns, port: 53, targetPort: dns, protocol: UDP}
  - {name: signal, port: 2905, protocol: SCTP, appProtocol: example.com/signal}
  sessionAffinity: ClientIP
  sessionAffinityConfig: {clientIP: {timeoutSeconds: 600}}
  internalTrafficPolicy: Local
  trafficDistribution: PreferSameZone
  ipFamilyPolicy: SingleStack
  ipFamilies: [IPv4]
status:
  conditions:
  - {type: Ready, status: "True", reason: Serving, message: all is well, observedGeneration: 1, lastTransitionTime: "2026-01-02T03:04:05Z"}
---
apiVersion: v1
kind: Service
metadata: {name: peers}
spec:
  type: ClusterIP
  clusterIP: None
  clusterIPs: [None]
  selector: {app: store}
  publishNotReadyAddresses: true
  ipFamilyPolicy: PreferDualStack
  ports: [{port: 2380}]
---
apiVersion: v1
kind: Service
metadata: {name: manual}
spec: {clusterIP: None}
---
apiVersion: v1
kind: Service
metadata: {name: outside}
spec:
  externalIPs: [192.0.2.7, "2001:db8::7"]
  sessionAffinity: ClientIP
  trafficDistribution: PreferSameNode
  ports: [{port: 443}]
---
apiVersion: v1
kind: Service
metadata: {name: nodes}
spec:
  type: NodePort
  selector: {app: web}
  externalTrafficPolicy: Local
  internalTrafficPolicy: Cluster
  sessionAffinity: None
  trafficDistribution: PreferClose
  ports: [{name: http, port: 80, targetPort: http}]
---
apiVersion: v1
kind: Service
metadata: {name: balanced}
spec:
  type: LoadBalancer
  selector: {app: web}
  externalTrafficPolicy: Cluster
  allocateLoadBalancerNodePorts: false
  loadBalancerClass: example.com/balancer
  loadBalancerIP: 192.0.2.10
  loadBalancerSourceRanges: [198.51.100.0/24, "2001:db8::/32"]
  ports: [{name: https, port: 443, targetPort: 8443}]
status:
  loadBalancer:
    ingress:
    - {ip: 192.0.2.10, ipMode: Proxy, ports: [{port: 443, protocol: TCP, error: example.com/Closed}]}
    - {ip: 192.0.2.11}
    - {hostname: balancer.example.com}
---
apiVersion: v1
kind: Service
metadata: {name: balanced-locally}
spec:
  type: LoadBalancer
  selector: {app: web}
  externalTrafficPolicy: Local
  ports: [{port: 80}]
---
apiVersion: v1
kind: Service
metadata: {name: database}
spec: {type: ExternalName, externalName: db.example.com}
---
apiVersion: v1
kind: Service
metadata: {name: chosen}
spec:
  type: LoadBalancer
  externalTrafficPolicy: Local
  healthCheckNodePort: 30011
  ports:
  - {name: tcp, port: 53, nodePort: 30010}
  - {name: udp, port: 53, protocol: UDP, nodePort: 30010}
