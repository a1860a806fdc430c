apiVersion: v2
name: etcd
description: A stand-in with the selector, services, paths, user and stop hook of Bitnami's chart 8.12.0
version: 0.1.0
