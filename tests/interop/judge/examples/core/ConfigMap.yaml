apiVersion: v1
kind: ConfigMap
metadata: {name: settings, labels: {app: web}, annotations: {example.com/note: any text}}
data: {log.level: debug, MAX_ITEMS: "10"}
binaryData: {logo.png: AAEC}
---
apiVersion: v1
kind: ConfigMap
metadata: {name: fixed}
immutable: true
data: {a: b}
binaryData: {c: ZA==}
