apiVersion: apps/v1
kind: ControllerRevision
metadata: {name: database-1}
revision: 1
data: {spec: {replicas: 3}}
