apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: gears.names.example.com}
spec:
  group: names.example.com
  scope: Namespaced
  names: {plural: gears, singular: gear, kind: Gear, listKind: GearList, shortNames: [gr], categories: [parts]}
  versions:
  - name: v1
    served: true
    storage: true
    subresources:
      status: {}
      scale: {specReplicasPath: .spec.count, statusReplicasPath: .status.count, labelSelectorPath: .status.selector}
    additionalPrinterColumns:
    - {name: Count, type: integer, format: int32, description: How many, priority: 1, jsonPath: .spec.count}
    selectableFields: [{jsonPath: .spec.count}]
    schema:
      openAPIV3Schema:
        type: object
        properties:
          spec:
            type: object
            properties:
              count: {type: integer}
status:
  storedVersions: [v1]
  observedGeneration: 1
  acceptedNames: {plural: gears, singular: gear, kind: Gear, listKind: GearList, shortNames: [gr], categories: [parts]}
  conditions:
  - {type: NamesAccepted, status: "True", observedGeneration: 1, reason: NoConflicts, message: no conflicts found, lastTransitionTime: "2025-01-02T03:04:05Z"}
  - {type: Established, status: "True", reason: InitialNamesAccepted, message: the initial names have been accepted, lastTransitionTime: "2025-01-02T03:04:05Z"}
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: gears.versions.example.com}
spec:
  group: versions.example.com
  scope: Cluster
  names: {plural: gears, kind: Gear}
  conversion:
    strategy: Webhook
    webhook:
      conversionReviewVersions: [v1, v1beta1]
      clientConfig:
        service: {namespace: absent, name: absent, path: /convert, port: 8443}
  versions:
  - name: v1
    served: true
    storage: true
    subresources: {status: {}}
    schema:
      openAPIV3Schema: {type: object, x-kubernetes-preserve-unknown-fields: true}
  - name: v1beta1
    served: false
    storage: false
    deprecated: true
    deprecationWarning: use v1
    additionalPrinterColumns: [{name: Age, type: date, jsonPath: .metadata.creationTimestamp}]
    schema:
      openAPIV3Schema: {type: object}
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: gears.values.example.com}
spec:
  group: values.example.com
  scope: Namespaced
  names: {plural: gears, kind: Gear}
  conversion:
    strategy: Webhook
    webhook:
      conversionReviewVersions: [v1]
      clientConfig: {url: "https://127.0.0.1:1/convert", caBundle: LS0tLS1CRUdJTiBDRVJUSUZJQ0FURS0tLS0tCk1JSGhNSUdVb0FNQ0FRSUNBUUV3QlFZREsyVndNQkF4RGpBTUJnTlZCQU1NQlhKdmIzUnpNQjRYRFRJMk1ERXcKTVRBd01EQXdNRm9YRFRRMk1ERXdNVEF3TURBd01Gb3dFREVPTUF3R0ExVUVBd3dGY205dmRITXdLakFGQmdNcgpaWEFESVFES2MwdWdBOWFRTjU5RWFUZ3JadlJoZEVZQ0NhaVpIUk52TGpDSzZIMkhuYU1UTUJFd0R3WURWUjBUCkFRSC9CQVV3QXdFQi96QUZCZ01yWlhBRFFRRFhYQnJTZzlUdFJQUlNOWG9MUStTNGhiOE1oUjVGeTZxMWs2cFYKcnJqd1pVT2ZLT2lKL014aDlCZ3NGU2pGekFzRDVCMEN2Ny84ZkhsVmprMVRzbmdQCi0tLS0tRU5EIENFUlRJRklDQVRFLS0tLS0K}
  versions:
  - name: v1
    served: true
    storage: true
    schema:
      openAPIV3Schema:
        type: object
        title: Gear
        description: A gear.
        externalDocs: {description: More, url: "https://example.com/gears"}
        required: [teeth]
        properties:
          teeth: {type: integer, format: int32, minimum: 2, maximum: 100, exclusiveMinimum: true, exclusiveMaximum: true, multipleOf: 2, default: 12, example: 20}
          metal: {type: string, enum: [brass, steel], minLength: 1, maxLength: 10, pattern: "^[a-z]+$", nullable: true}
          sizes: {type: object, minProperties: 1, maxProperties: 3, additionalProperties: {type: number}, x-kubernetes-map-type: granular}
          port: {x-kubernetes-int-or-string: true, anyOf: [{type: integer}, {type: string}]}
          code: {type: string, allOf: [{minLength: 2}], oneOf: [{pattern: ^a}, {pattern: ^b}], not: {enum: [ab]}}
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: gears.rules.example.com}
spec:
  group: rules.example.com
  scope: Namespaced
  names: {plural: gears, kind: Gear}
  conversion: {strategy: None}
  preserveUnknownFields: false
  versions:
  - name: v1
    served: true
    storage: true
    schema:
      openAPIV3Schema:
        type: object
        properties:
          metadata:
            type: object
            properties:
              name: {type: string, maxLength: 20}
          template: {type: object, x-kubernetes-embedded-resource: true, x-kubernetes-preserve-unknown-fields: true}
          tags: {type: array, minItems: 1, maxItems: 5, uniqueItems: false, x-kubernetes-list-type: set, items: {type: string}}
          parts:
            type: array
            maxItems: 10
            x-kubernetes-list-type: map
            x-kubernetes-list-map-keys: [name]
            items:
              type: object
              required: [name]
              properties:
                name: {type: string, maxLength: 20}
                count: {type: integer}
              x-kubernetes-validations:
              - {rule: "self.count > 0", message: needs one, reason: FieldValueForbidden, fieldPath: .count}
              - {rule: "!oldSelf.hasValue() || self.count >= oldSelf.value().count", messageExpression: "'fewer of ' + self.name", optionalOldSelf: true}
