apiVersion: networking.k8s.io/v1
kind: ServiceCIDR
metadata: {name: more}
spec: {cidrs: [198.18.0.0/24, "2001:db8:2::/112"]}
status:
  conditions:
  - {type: Ready, status: "False", reason: Terminating, message: not for new services, lastTransitionTime: "2026-01-02T03:04:05Z"}
