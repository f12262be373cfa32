# The pods of Piraeus on each node, with the host network and the tolerations of docs/integrations/linstor.md.
apiVersion: storage.k8s.io/v1
kind: CSIDriver
metadata: { name: linstor.csi.linbit.com }
spec: { attachRequired: true, podInfoOnMount: true }
---
apiVersion: apps/v1
kind: DaemonSet
metadata: { name: linstor-satellite, namespace: piraeus-datastore }
spec:
  selector: { matchLabels: { app.kubernetes.io/component: linstor-satellite } }
  template:
    metadata: { labels: { app.kubernetes.io/component: linstor-satellite } }
    spec:
      hostNetwork: true
      tolerations: [{ operator: Exists }]
      priorityClassName: system-node-critical
      automountServiceAccountToken: false
      terminationGracePeriodSeconds: 5
      containers:
        - name: linstor-satellite
          image: registry.example.com/piraeus:1
          command: [sh, -ec]
          args:
            - |
              vgchange -ay
              vgs pool-block || { vgcreate pool-block /dev/ubdb; vgcreate pool-file /dev/ubdc; }
              exec /opt/java/bin/java -Xmx256M -XX:+UseSerialGC -XX:TieredStopAtLevel=1 -XX:-UsePerfData -Xverify:none \
                -cp '/opt/linstor/conf:/opt/linstor/*' com.linbit.linstor.core.Satellite \
                --logs=/tmp --config-directory=/etc/linstor --bind-address=0.0.0.0
          env: [{ name: PATH, value: "/usr/sbin:/usr/bin" }]
          securityContext: { privileged: true }
          volumeMounts:
            - { name: dev, mountPath: /dev }
            - { name: linstor, mountPath: /var/lib/linstor.d }
            - { name: drbd, mountPath: /var/lib/drbd }
            - { name: modules, mountPath: /usr/lib/modules, readOnly: true }
      volumes:
        - { name: dev, hostPath: { path: /dev } }
        - { name: linstor, hostPath: { path: /var/lib/linstor.d, type: DirectoryOrCreate } }
        - { name: drbd, hostPath: { path: /var/lib/drbd, type: DirectoryOrCreate } }
        - { name: modules, hostPath: { path: /usr/lib/modules } }
---
apiVersion: apps/v1
kind: DaemonSet
metadata: { name: linstor-csi-node, namespace: piraeus-datastore }
spec:
  selector: { matchLabels: { app.kubernetes.io/component: linstor-csi-node } }
  template:
    metadata: { labels: { app.kubernetes.io/component: linstor-csi-node } }
    spec:
      hostNetwork: true
      tolerations: [{ operator: Exists }]
      priorityClassName: system-node-critical
      automountServiceAccountToken: false
      terminationGracePeriodSeconds: 5
      containers:
        - name: linstor-csi
          image: registry.example.com/piraeus:1
          command: [/opt/csi/linstor-csi, "--csi-endpoint=unix:///csi/csi.sock", "--node=$(NODE)"]
          args: [--property-namespace=Aux/topology, --label-by-storage-pool=false]
          env:
            - { name: NODE, valueFrom: { fieldRef: { fieldPath: spec.nodeName } } }
            - { name: LS_CONTROLLERS, value: "http://10.96.0.1:3370" }
            - { name: PATH, value: "/usr/sbin:/usr/bin" }
          securityContext: { privileged: true }
          volumeMounts:
            - { name: programs, mountPath: /opt/csi }
            - { name: plugin, mountPath: /csi }
            - { name: kubelet, mountPath: /var/lib/kubelet, mountPropagation: Bidirectional }
            - { name: dev, mountPath: /dev }
        - name: registrar
          image: registry.example.com/piraeus:1
          command: [/opt/csi/csi-node-driver-registrar, --csi-address=/csi/csi.sock]
          args: [--kubelet-registration-path=/var/lib/kubelet/plugins/linstor.csi.linbit.com/csi.sock]
          volumeMounts:
            - { name: programs, mountPath: /opt/csi }
            - { name: plugin, mountPath: /csi }
            - { name: registration, mountPath: /registration }
      volumes:
        - { name: dev, hostPath: { path: /dev } }
        - { name: programs, hostPath: { path: /mnt/host/csi } }
        - { name: kubelet, hostPath: { path: /var/lib/kubelet } }
        - { name: registration, hostPath: { path: /var/lib/kubelet/plugins_registry } }
        - { name: plugin, hostPath: { path: /var/lib/kubelet/plugins/linstor.csi.linbit.com, type: DirectoryOrCreate } }
