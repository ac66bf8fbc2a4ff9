apiVersion: v1
kind: Service
metadata:
  name: dfs-gateway
spec:
  selector: {app.kubernetes.io/name: dfs-gateway}
  ports:
    - {name: s3, port: 9100}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: dfs-gateway
spec:
  replicas: 2
  selector:
    matchLabels: {app.kubernetes.io/name: dfs-gateway}
  template:
    metadata:
      labels: {app.kubernetes.io/name: dfs-gateway}
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      terminationGracePeriodSeconds: 60
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      initContainers:
        # A Secret is mounted as root's and readable by the group, which dfs refuses.
        - name: secret
          image: busybox:1.37
          command: [install, -m, "600", /secret/secret, /run/dfs/secret]
          securityContext: &confined
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: secret, mountPath: /secret, readOnly: true}
            - {name: private, mountPath: /run/dfs}
      containers:
        - name: gateway
          image: dfs-go
          args: [gateway, --config, /etc/dfs/dfs.yaml]
          securityContext: *confined
          ports:
            - {name: s3, containerPort: 9100}
            - {name: metrics, containerPort: 9109}
          livenessProbe: # /health also fails while the cluster is down, which no restart of the gateway cures
            tcpSocket: {port: 9109}
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet: {port: 9109, path: /health}
            periodSeconds: 5
            timeoutSeconds: 5
          resources:
            requests: {cpu: 100m, memory: 512Mi}
            limits: {memory: 512Mi}
          volumeMounts:
            - {name: config, mountPath: /etc/dfs, readOnly: true}
            - {name: private, mountPath: /run/dfs, readOnly: true}
            - {name: spool, mountPath: /tmp}
      volumes:
        - name: config
          configMap: {name: dfs}
        - name: secret
          secret:
            secretName: dfs
            defaultMode: 0440
            items: [{key: secret, path: secret}]
        - name: private
          emptyDir: {medium: Memory, sizeLimit: 1Mi}
        - name: spool
          emptyDir: {}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: dfs-gateway
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {app.kubernetes.io/name: dfs-gateway}
