apiVersion: v1
kind: ServiceAccount
metadata: {name: builder}
automountServiceAccountToken: false
secrets: [{name: token, kind: Secret, namespace: shop, apiVersion: v1}]
imagePullSecrets: [{name: registry}]
