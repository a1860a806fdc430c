apiVersion: resource.k8s.io/v1
kind: ResourceClaimTemplate
metadata: {name: gpu}
spec:
  metadata: {labels: {app: render}, annotations: {example.com/note: any text}}
  spec:
    devices:
      requests:
      - {name: main, exactly: {deviceClassName: gpu.example.com, selectors: [{cel: {expression: 'device.driver == "gpu.example.com"'}}]}}
      - {name: spare, firstAvailable: [{name: any, deviceClassName: gpu.example.com, count: 2}]}
      constraints: [{requests: [main], matchAttribute: gpu.example.com/numa}]
      config: [{requests: [spare/any], opaque: {driver: gpu.example.com, parameters: {sharing: time}}}]
