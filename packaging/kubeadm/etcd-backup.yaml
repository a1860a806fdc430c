# A patch for kubeadm's static pod of etcd: continuous backup. docs/kubeadm.md says how to apply it.
# kubeadm chooses the pod by the file's name, which must begin with "etcd".
#
# The settings stand beside their volume, so a member has both or neither. They are variables, which etcd ignores
# after a rollback; it would exit on the flags.
spec:
  containers:
    - name: etcd
      env:
        - name: ETCD_BACKUP_TO
          value: /mnt/backups
        - name: ETCD_BACKUP_ENCRYPT_TO
          value: PUBLIC_KEY
      volumeMounts:
        - name: backups
          mountPath: /mnt/backups
          # At boot, the file system may be mounted after the pod has started.
          mountPropagation: HostToContainer
  volumes:
    - name: backups
      hostPath:
        path: /mnt/backups
        # With Directory, a missing backup would keep the member from starting.
        type: DirectoryOrCreate
