apiVersion: v1
kind: PersistentVolume
metadata: {name: csi}
spec:
  capacity: {storage: 2Gi}
  accessModes: [ReadWriteOnce, ReadOnlyMany, ReadWriteMany]
  persistentVolumeReclaimPolicy: Delete
  storageClassName: fast
  volumeAttributesClassName: gold
  volumeMode: Filesystem
  mountOptions: [noatime]
  claimRef: {apiVersion: v1, kind: PersistentVolumeClaim, namespace: shop, name: data, uid: 6f1c2a9e-0000-4000-8000-000000000001, resourceVersion: "7", fieldPath: spec}
  csi:
    driver: disks.example.com
    volumeHandle: disk-1
    readOnly: true
    fsType: ext4
    volumeAttributes: {tier: gold}
    controllerPublishSecretRef: {name: publish, namespace: storage}
    controllerExpandSecretRef: {name: expand, namespace: storage}
    nodeStageSecretRef: {name: stage, namespace: storage}
    nodePublishSecretRef: {name: mount, namespace: storage}
    nodeExpandSecretRef: {name: grow, namespace: storage}
status: {phase: Bound, message: bound, reason: Bound, lastPhaseTransitionTime: "2026-01-01T00:00:00Z"}
---
apiVersion: v1
kind: PersistentVolume
metadata: {name: local}
spec:
  capacity: {storage: 1Ti}
  accessModes: [ReadWriteOncePod]
  persistentVolumeReclaimPolicy: Retain
  volumeMode: Block
  local: {path: /dev/sdb, fsType: ext4}
  nodeAffinity:
    required: {nodeSelectorTerms: [{matchExpressions: [{key: kubernetes.io/hostname, operator: In, values: [node-1]}]}]}
status: {phase: Available}
---
apiVersion: v1
kind: PersistentVolume
metadata: {name: host-path}
spec:
  capacity: {storage: 1Gi}
  accessModes: [ReadWriteOnce]
  persistentVolumeReclaimPolicy: Recycle
  hostPath: {path: /srv/data, type: DirectoryOrCreate}
status: {phase: Released}
---
apiVersion: v1
kind: PersistentVolume
metadata: {name: nfs}
spec:
  capacity: {storage: 1Gi}
  accessModes: [ReadWriteOnce]
  nfs: {server: nfs.example.com, path: /export, readOnly: true}
---
apiVersion: v1
kind: PersistentVolume
metadata: {name: iscsi}
spec:
  capacity: {storage: 1Gi}
  accessModes: [ReadWriteOnce]
  iscsi: {targetPortal: "192.0.2.9:3260", portals: ["192.0.2.10:3260"], iqn: eui.02004567A425678D, initiatorName: naa.52004567BA64678D52004567BA64678D, lun: 1, iscsiInterface: eth0, fsType: ext4, readOnly: true, chapAuthDiscovery: true, chapAuthSession: true, secretRef: {name: chap, namespace: storage}}
---
apiVersion: v1
kind: PersistentVolume
metadata: {name: fc}
spec:
  capacity: {storage: 1Gi}
  accessModes: [ReadWriteOnce]
  fc: {targetWWNs: [500a0982991b8dc5], lun: 2}
---
apiVersion: v1
kind: PersistentVolume
metadata: {name: gluster}
spec:
  capacity: {storage: 1Gi}
  accessModes: [ReadWriteOnce]
  glusterfs: {endpoints: gluster, endpointsNamespace: storage, path: volume, readOnly: true}
---
apiVersion: v1
kind: PersistentVolume
metadata: {name: rbd}
spec:
  capacity: {storage: 1Gi}
  accessModes: [ReadWriteOnce]
  rbd: {monitors: ["192.0.2.11:6789"], image: disk, pool: kube, user: kube, keyring: /etc/keyring, fsType: ext4, readOnly: true, secretRef: {name: ceph, namespace: storage}}
---
apiVersion: v1
kind: PersistentVolume
metadata: {name: ceph}
spec:
  capacity: {storage: 1Gi}
  accessModes: [ReadWriteOnce]
  cephfs: {monitors: ["192.0.2.11:6789"], path: /shop, user: kube, secretFile: /etc/ceph.secret, readOnly: true, secretRef: {name: ceph, namespace: storage}}
---
apiVersion: v1
kind: PersistentVolume
metadata: {name: flex}
spec:
  capacity: {storage: 1Gi}
  accessModes: [ReadWriteOnce]
  flexVolume: {driver: example.com/lvm, fsType: ext4, readOnly: true, options: {size: 1g}, secretRef: {name: lvm, namespace: storage}}
---
apiVersion: v1
kind: PersistentVolume
metadata: {name: gce}
spec:
  capacity: {storage: 1Gi}
  accessModes: [ReadWriteOnce]
  gcePersistentDisk: {pdName: disk, partition: 1}
---
apiVersion: v1
kind: PersistentVolume
metadata: {name: aws}
spec:
  capacity: {storage: 1Gi}
  accessModes: [ReadWriteOnce]
  awsElasticBlockStore: {volumeID: vol-1, partition: 1}
---
apiVersion: v1
kind: PersistentVolume
metadata: {name: cinder}
spec:
  capacity: {storage: 1Gi}
  accessModes: [ReadWriteOnce]
  cinder: {volumeID: vol-2, fsType: ext4, readOnly: true, secretRef: {name: cinder, namespace: storage}}
---
apiVersion: v1
kind: PersistentVolume
metadata: {name: flocker}
spec:
  capacity: {storage: 1Gi}
  accessModes: [ReadWriteOnce]
  flocker: {datasetName: shop}
---
apiVersion: v1
kind: PersistentVolume
metadata: {name: share}
spec:
  capacity: {storage: 1Gi}
  accessModes: [ReadWriteOnce]
  azureFile: {secretName: azure, secretNamespace: storage, shareName: shop, readOnly: true}
---
apiVersion: v1
kind: PersistentVolume
metadata: {name: managed}
spec:
  capacity: {storage: 1Gi}
  accessModes: [ReadWriteOnce]
  azureDisk: {diskName: disk, diskURI: /subscriptions/1/resourcegroups/shop/providers/microsoft.compute/disks/disk, kind: Managed, cachingMode: None}
---
apiVersion: v1
kind: PersistentVolume
metadata: {name: vsphere}
spec:
  capacity: {storage: 1Gi}
  accessModes: [ReadWriteOnce]
  vsphereVolume: {volumePath: "[store] disk.vmdk"}
---
apiVersion: v1
kind: PersistentVolume
metadata: {name: quobyte}
spec:
  capacity: {storage: 1Gi}
  accessModes: [ReadWriteOnce]
  quobyte: {registry: "registry.example.com:7861", volume: shop}
---
apiVersion: v1
kind: PersistentVolume
metadata: {name: photon}
spec:
  capacity: {storage: 1Gi}
  accessModes: [ReadWriteOnce]
  photonPersistentDisk: {pdID: disk}
---
apiVersion: v1
kind: PersistentVolume
metadata: {name: portworx}
spec:
  capacity: {storage: 1Gi}
  accessModes: [ReadWriteOnce]
  portworxVolume: {volumeID: disk}
---
apiVersion: v1
kind: PersistentVolume
metadata: {name: scaleio}
spec:
  capacity: {storage: 1Gi}
  accessModes: [ReadWriteOnce]
  scaleIO: {gateway: "https://example.com/api", system: scaleio, volumeName: disk, sslEnabled: true, protectionDomain: a, storagePool: b, storageMode: ThickProvisioned,
    fsType: ext4, readOnly: true, secretRef: {name: scaleio, namespace: storage}}
---
apiVersion: v1
kind: PersistentVolume
metadata: {name: storageos}
spec:
  capacity: {storage: 1Gi}
  accessModes: [ReadWriteOnce]
  storageos: {volumeName: disk, volumeNamespace: shop, fsType: ext4, readOnly: true, secretRef: {name: storageos, namespace: storage}}
