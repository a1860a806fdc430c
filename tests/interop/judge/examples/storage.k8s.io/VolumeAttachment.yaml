apiVersion: storage.k8s.io/v1
kind: VolumeAttachment
metadata: {name: by-name}
spec: {attacher: disks.example.com, nodeName: node-1, source: {persistentVolumeName: disk-1}}
status:
  attached: true
  attachmentMetadata: {device: /dev/sdb}
  attachError: {time: "2026-01-01T00:00:00Z", message: busy, errorCode: 8}
  detachError: {time: "2026-01-01T00:00:00Z", message: in use}
---
apiVersion: storage.k8s.io/v1
kind: VolumeAttachment
metadata: {name: inline}
spec:
  attacher: disks.example.com
  nodeName: node-1
  source:
    inlineVolumeSpec: {accessModes: [ReadWriteOnce], csi: {driver: disks.example.com, volumeHandle: disk-2}}
