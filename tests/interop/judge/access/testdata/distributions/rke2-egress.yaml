apiVersion: apiserver.k8s.io/v1beta1
kind: EgressSelectorConfiguration
egressSelections:
- name: cluster
  connection:
    proxyProtocol: HTTPConnect
    transport: {tcp: {url: "https://127.0.0.1:1", tlsConfig: {caBundle: users.crt, clientCert: user.crt, clientKey: user.key}}}
