apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {name: "shop:readers"}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: "shop:reader"}
subjects:
- {kind: User, apiGroup: rbac.authorization.k8s.io, name: user@example.com}
- {kind: Group, name: sales}
- {kind: ServiceAccount, name: builder}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {name: viewers}
roleRef: {kind: ClusterRole, name: "example:reader"}
subjects: [{kind: ServiceAccount, name: builder, namespace: shop}]
