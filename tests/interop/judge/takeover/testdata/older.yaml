# Objects in addition to the judge's examples: kinds that are gone, and shapes that a conversion or a later default changes.
{apiVersion: policy/v1beta1, kind: PodSecurityPolicy, spec: {seLinux: {rule: RunAsAny}, runAsUser: {rule: RunAsAny}, fsGroup: {rule: RunAsAny}, supplementalGroups: {rule: RunAsAny}}}
--- {apiVersion: policy/v1, kind: PodDisruptionBudget, spec: {minAvailable: 1, selector: {}}}
--- {apiVersion: policy/v1, kind: PodDisruptionBudget, spec: {minAvailable: 1}}
---
apiVersion: discovery.k8s.io/v1
kind: EndpointSlice
addressType: IPv4
endpoints:
- {addresses: [192.0.2.1], topology: {topology.kubernetes.io/zone: a, kubernetes.io/hostname: one, rack: b}}
- {addresses: [192.0.2.2], nodeName: two, zone: b, hints: {forZones: [{name: b}]}}
--- {apiVersion: v1, kind: Service, spec: {clusterIP: None}}
--- {apiVersion: v1, kind: Service, spec: {clusterIP: None, selector: {a: b}}}
--- {apiVersion: v1, kind: Service, spec: {externalIPs: [192.0.2.3], ports: [{port: 80}]}}
--- {apiVersion: v1, kind: Service, spec: {type: LoadBalancer, ports: [{port: 80}]}, status: {loadBalancer: {ingress: [{ip: 192.0.2.4}]}}}
--- {apiVersion: v1, kind: Pod, spec: {terminationGracePeriodSeconds: -5, containers: [{name: a, image: b}]}}
--- {apiVersion: v1, kind: PersistentVolumeClaim, spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}, dataSource: {kind: PersistentVolumeClaim, name: a}}}
--- {apiVersion: batch/v1, kind: Job, spec: {template: {spec: {restartPolicy: Never, containers: [{name: a, image: b}]}}}}
--- {apiVersion: storage.k8s.io/v1, kind: CSIDriver, spec: {}}
--- {apiVersion: networking.k8s.io/v1, kind: IngressClass, spec: {controller: example.com/a, parameters: {kind: A, name: b}}}
--- {apiVersion: flowcontrol.apiserver.k8s.io/v1, kind: PriorityLevelConfiguration, spec: {type: Limited, limited: {nominalConcurrencyShares: 0, assuredConcurrencyShares: 7, limitResponse: {type: Reject}}}}
--- {apiVersion: coordination.k8s.io/v1beta1, kind: LeaseCandidate, spec: {leaseName: a, binaryVersion: 1.33.0, emulationVersion: 1.33.0, strategy: OldestEmulationVersion}}
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: relics.takeover.example.com}
spec:
  group: takeover.example.com
  scope: Namespaced
  names: {plural: relics, kind: Relic}
  versions: [{name: v1, served: true, storage: true, schema: {openAPIV3Schema: {type: object, properties: {age: {type: integer, default: 1}}}}}]
--- {apiVersion: takeover.example.com/v1, kind: Relic}
---
# In this version, unknown fields are preserved by default, and a schema need not be structural.
apiVersion: apiextensions.k8s.io/v1beta1
kind: CustomResourceDefinition
metadata: {name: fossils.takeover.example.com}
spec:
  group: takeover.example.com
  names: {plural: fossils, kind: Fossil}
  versions: [{name: v1, served: true, storage: true}, {name: v1beta1, served: true, storage: false}]
  validation: {openAPIV3Schema: {properties: {spec: {type: object, properties: {age: {type: integer}, bones: {type: array}, any: {}}}}}}
--- {apiVersion: takeover.example.com/v1, kind: Fossil, top: 1, spec: {age: 1, extra: kept, nothing: null, any: {a: b}, bones: [{a: b}]}}
