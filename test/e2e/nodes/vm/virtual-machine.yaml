apiVersion: kubevirt.io/v1
kind: VirtualMachine
metadata: { name: guest }
spec:
  runStrategy: Always
  template:
    spec:
      terminationGracePeriodSeconds: 0
      evictionStrategy: LiveMigrate
      dnsPolicy: Default
      domain:
        # Its first two digits must not be the name of a node.
        firmware: { uuid: 00000000-0000-4000-8000-000000000001 }
        memory: { guest: 64Mi }
        devices:
          autoattachPodInterface: false
          autoattachGraphicsDevice: false
          autoattachMemBalloon: false
          autoattachSerialConsole: false
          disks: [{ name: disk, disk: { bus: virtio }, bootOrder: 1 }]
      volumes: [{ name: disk, persistentVolumeClaim: { claimName: block } }]
