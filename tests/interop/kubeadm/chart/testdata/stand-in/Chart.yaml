apiVersion: v2
name: etcd
description: A stand-in with the objects, selector, paths and user of Bitnami's chart 12, and the stop hook of earlier ones
version: 0.1.0
