apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: widgets.described.example.com}
spec:
  group: described.example.com
  scope: Namespaced
  names: {plural: widgets, kind: Widget}
  versions:
  - name: v1
    served: true
    storage: true
    subresources: {status: {}, scale: {specReplicasPath: .spec.replicas, statusReplicasPath: .status.replicas}}
    selectableFields: [{jsonPath: .spec.color}]
    schema:
      openAPIV3Schema:
        type: object
        description: A widget.
        required: [spec]
        properties:
          metadata: {type: object, properties: {name: {type: string, maxLength: 20}}}
          spec:
            type: object
            title: The title
            required: [color, maybe]
            x-kubernetes-validations: [{rule: "has(self.color)", message: m}]
            not: {required: [absent]}
            properties:
              absent: {type: string, example: x, externalDocs: {url: "https://a.invalid"}}
              color: {type: string, enum: [red, blue], default: red, description: The color.}
              replicas: {type: integer, format: int32, minimum: 0, maximum: 10, exclusiveMaximum: true, multipleOf: 2, oneOf: [{minimum: 1}, {maximum: 0}]}
              odd: {type: string, format: unheard-of, pattern: "^a", minLength: 1}
              mail: {type: string, format: email}
              wrong: {type: integer, format: email}
              maybe: {type: object, nullable: true, required: [a], properties: {a: {type: string}}}
              maybeList: {type: array, nullable: true, items: {type: string}}
              maybeItems: {type: array, items: {type: string, nullable: true}}
              maybeValues: {type: object, required: [k], additionalProperties: {type: string, nullable: true}}
              anything: {type: object, additionalProperties: true}
              free: {type: object, x-kubernetes-preserve-unknown-fields: true, required: [a], properties: {a: {type: string}}}
              freeList: {type: array, x-kubernetes-preserve-unknown-fields: true, items: {type: string}}
              any: {x-kubernetes-preserve-unknown-fields: true}
              either: {x-kubernetes-int-or-string: true}
              either2: {x-kubernetes-int-or-string: true, anyOf: [{type: integer}, {type: string}]}
              either3: {x-kubernetes-int-or-string: true, anyOf: [{minimum: 1}, {pattern: "%$"}]}
              ratio: {type: number, enum: [0.5, 1]}
              embedded: {type: object, x-kubernetes-embedded-resource: true, properties: {spec: {type: string}}}
              embedded2: {type: object, x-kubernetes-embedded-resource: true, x-kubernetes-preserve-unknown-fields: true}
              list: {type: array, maxItems: 3, x-kubernetes-list-type: map, x-kubernetes-list-map-keys: [name], items: {type: object, x-kubernetes-map-type: atomic, required: [name], properties: {name: {type: string}}}}
          status: {type: object, properties: {replicas: {type: integer}}}
  - name: v2
    served: true
    storage: false
    schema: {openAPIV3Schema: {type: object, description: Free., x-kubernetes-preserve-unknown-fields: true, properties: {a: {type: string}}}}
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: zones.also-described.example.com}
spec:
  group: also-described.example.com
  scope: Cluster
  names: {plural: zones, kind: Zone, listKind: Zones}
  versions:
  - name: v1alpha1
    served: true
    storage: true
    schema: {openAPIV3Schema: {type: object}}
  - name: v1alpha2
    served: false
    storage: false
    schema: {openAPIV3Schema: {type: object}}
