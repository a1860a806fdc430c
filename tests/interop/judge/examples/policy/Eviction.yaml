apiVersion: policy/v1
kind: Eviction
metadata: {name: shop}
deleteOptions: {gracePeriodSeconds: 5}
