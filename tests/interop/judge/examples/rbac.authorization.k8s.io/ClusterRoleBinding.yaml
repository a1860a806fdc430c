apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: "example:readers"}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: "example:reader"}
subjects:
- {kind: User, name: user@example.com}
- {kind: Group, apiGroup: rbac.authorization.k8s.io, name: sales}
- {kind: ServiceAccount, name: builder, namespace: shop}
