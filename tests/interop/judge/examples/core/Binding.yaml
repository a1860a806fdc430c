apiVersion: v1
kind: Binding
metadata: {name: shop, annotations: {note: bound}}
target: {apiVersion: v1, kind: Node, name: node-1}
