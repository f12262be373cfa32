# virt-handler, reduced to what one VM needs. In a real cluster, virt-operator creates it.
apiVersion: apps/v1
kind: DaemonSet
metadata: { name: virt-handler, namespace: kubevirt, labels: { kubevirt.io: virt-handler } }
spec:
  selector: { matchLabels: { kubevirt.io: virt-handler } }
  template:
    metadata: { labels: { kubevirt.io: virt-handler } }
    spec:
      serviceAccountName: kubevirt-handler
      hostPID: true
      hostNetwork: true
      initContainers:
        - name: labeller
          image: registry.example.com/virt-launcher:1
          command: [/bin/bash, /usr/bin/node-labeller.sh]
          securityContext: { privileged: true }
          volumeMounts: [{ name: labeller, mountPath: /var/lib/kubevirt-node-labeller }]
      containers:
        - name: virt-handler
          image: registry.example.com/virt-launcher:1
          command: [/usr/bin/virt-handler]
          args:
            [
              --port=8443,
              --hostname-override=$(NODE),
              --pod-ip-address=$(IP),
              --console-server-port=8186,
              -v=3,
              --client-cert-file=/etc/virt-handler/tls.crt,
              --client-key-file=/etc/virt-handler/tls.key,
              --migration-client-cert-file=/etc/virt-handler/tls.crt,
              --migration-client-key-file=/etc/virt-handler/tls.key,
              --vsock-client-cert-file=/etc/virt-handler/tls.crt,
              --vsock-client-key-file=/etc/virt-handler/tls.key,
              --tls-cert-file=/etc/virt-handler/tls.crt,
              --tls-key-file=/etc/virt-handler/tls.key,
            ]
          env:
            - { name: NODE, valueFrom: { fieldRef: { fieldPath: spec.nodeName } } }
            - { name: IP, valueFrom: { fieldRef: { fieldPath: status.podIP } } }
          securityContext: { privileged: true }
          volumeMounts:
            - { name: certificates, mountPath: /etc/virt-handler }
            - { name: runtimes, mountPath: /var/run/kubevirt-libvirt-runtimes }
            - { name: share, mountPath: /var/run/kubevirt, mountPropagation: Bidirectional }
            - { name: private, mountPath: /var/run/kubevirt-private }
            - { name: pods, mountPath: /pods }
            - { name: kubelet, mountPath: /var/lib/kubelet, mountPropagation: Bidirectional }
            - { name: labeller, mountPath: /var/lib/kubevirt-node-labeller }
      volumes:
        - { name: certificates, secret: { secretName: virt-handler } }
        - { name: runtimes, hostPath: { path: /var/run/kubevirt-libvirt-runtimes, type: DirectoryOrCreate } }
        - { name: share, hostPath: { path: /var/run/kubevirt, type: DirectoryOrCreate } }
        - { name: private, hostPath: { path: /var/run/kubevirt-private, type: DirectoryOrCreate } }
        - { name: pods, hostPath: { path: /var/lib/kubelet/pods } }
        - { name: kubelet, hostPath: { path: /var/lib/kubelet } }
        - { name: labeller, hostPath: { path: /var/lib/kubevirt-node-labeller, type: DirectoryOrCreate } }
