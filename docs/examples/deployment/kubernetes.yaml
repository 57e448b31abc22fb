# Connects every machine of an existing Kubernetes cluster to a mesh. Import the image on each machine, then run:
#
#     kubectl --namespace kube-system create secret generic edgevpn-swift --from-file=token
#     kubectl apply --filename kubernetes.yaml
#
# Do not use this on machines that already run the edgevpn-swift service.
apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: edgevpn-swift
  namespace: kube-system
spec:
  selector:
    matchLabels: {app.kubernetes.io/name: edgevpn-swift}
  template:
    metadata:
      labels: {app.kubernetes.io/name: edgevpn-swift}
    spec:
      hostNetwork: true
      automountServiceAccountToken: false
      tolerations:
        - operator: Exists
      containers:
        - name: node
          image: localhost/edgevpn-swift:0.6.0
          imagePullPolicy: Never
          env:
            - {name: EDGEVPN_TOKEN_FILE, value: /etc/edgevpn/token}
            # A container cannot configure its host's resolver.
            - {name: EDGEVPN_DNS_INTEGRATION, value: "off"}
          securityContext:
            capabilities:
              add: [NET_ADMIN]
          readinessProbe:
            exec:
              command: [edgevpn-swift, wait-for, node, --timeout, "3"]
            timeoutSeconds: 5
          resources:
            requests: {cpu: 10m, memory: 64Mi}
          volumeMounts:
            - {name: token, mountPath: /etc/edgevpn, readOnly: true}
            - {name: state, mountPath: /var/lib/edgevpn}
            - {name: tun, mountPath: /dev/net/tun}
      volumes:
        - name: token
          secret: {secretName: edgevpn-swift, defaultMode: 256} # 0400
        - name: state
          hostPath: {path: /var/lib/edgevpn, type: DirectoryOrCreate}
        - name: tun
          hostPath: {path: /dev/net/tun, type: CharDevice}
