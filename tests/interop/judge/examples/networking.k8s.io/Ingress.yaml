apiVersion: networking.k8s.io/v1
kind: Ingress
metadata: {name: shop}
spec:
  ingressClassName: public
  defaultBackend: {service: {name: web, port: {number: 80}}}
  tls: [{hosts: [shop.example.com, "*.example.com"], secretName: tls}]
  rules:
  - host: shop.example.com
    http:
      paths:
      - {path: /cart, pathType: Prefix, backend: {service: {name: cart, port: {name: http}}}}
      - {path: /logo.png, pathType: Exact, backend: {resource: {apiGroup: storage.example.com, kind: Bucket, name: assets}}}
  - host: "*.example.com"
    http:
      paths: [{path: "/old/.*", pathType: ImplementationSpecific, backend: {service: {name: web, port: {number: 80}}}}]
status:
  loadBalancer:
    ingress:
    - {ip: 192.0.2.10, ports: [{port: 443, protocol: TCP, error: example.com/Closed}]}
    - {hostname: balancer.example.com}
---
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata: {name: single}
spec:
  defaultBackend: {resource: {kind: ConfigMap, name: page}}
