apiVersion: networking.k8s.io/v1
kind: IngressClass
metadata: {name: public}
spec:
  controller: example.com/ingress
  parameters: {apiGroup: example.com, kind: Settings, name: public}
---
apiVersion: networking.k8s.io/v1
kind: IngressClass
metadata: {name: private}
spec:
  controller: example.com/ingress
  parameters: {kind: ConfigMap, name: private, scope: Namespace, namespace: shop}
