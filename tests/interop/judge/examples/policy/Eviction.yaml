apiVersion: policy/v1
kind: Eviction
metadata: {name: shop}
deleteOptions: {gracePeriodSeconds: 5}
---
apiVersion: policy/v1
kind: Eviction
metadata: {name: shop}
deleteOptions: {propagationPolicy: Foreground, dryRun: [All], preconditions: {}, ignoreStoreReadErrorWithClusterBreakingPotential: false}
---
apiVersion: policy/v1
kind: Eviction
metadata: {name: shop}
deleteOptions: {orphanDependents: true}
