apiVersion: v1
kind: Service
metadata:
  name: dfs-namenode
spec:
  clusterIP: None
  publishNotReadyAddresses: true # none is ready before they have found each other
  selector: {app.kubernetes.io/name: dfs-namenode}
  ports:
    - {name: https, port: 8000}
    - {name: raft, port: 7000}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: dfs-namenode
spec:
  serviceName: dfs-namenode
  replicas: 3 # as many as dfs.yaml has peers
  podManagementPolicy: Parallel
  minReadySeconds: 15 # to catch up, before the next one is replaced
  selector:
    matchLabels: {app.kubernetes.io/name: dfs-namenode}
  template:
    metadata:
      labels: {app.kubernetes.io/name: dfs-namenode}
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
      affinity:
        podAntiAffinity: # two on one machine would be lost together
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: {app.kubernetes.io/name: dfs-namenode}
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
        - name: namenode
          image: dfs-go
          args: [namenode, --config, /etc/dfs/dfs.yaml]
          securityContext: *confined
          env:
            - name: DFS_NAMENODE_ID
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            # For 'kubectl exec dfs-namenode-0 -- dfs ...'.
            - {name: DFS_SECRET_FILE, value: /run/dfs/secret}
            - {name: DFS_NAMENODES, value: "https://dfs-namenode-0.dfs-namenode.dfs.svc:8000,https://dfs-namenode-1.dfs-namenode.dfs.svc:8000,https://dfs-namenode-2.dfs-namenode.dfs.svc:8000"}
          ports:
            - {name: https, containerPort: 8000}
            - {name: raft, containerPort: 7000}
          startupProbe: # it passes while the namespace loads
            httpGet: {scheme: HTTPS, port: 8000, path: /health}
            periodSeconds: 2
            failureThreshold: 300
          livenessProbe:
            httpGet: {scheme: HTTPS, port: 8000, path: /health}
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet: {scheme: HTTPS, port: 8000, path: /ready}
            periodSeconds: 5
            timeoutSeconds: 5
          resources: # dfs keeps to half of the limit, which holds two million files
            requests: {cpu: 250m, memory: 2Gi}
            limits: {memory: 2Gi}
          volumeMounts:
            - {name: config, mountPath: /etc/dfs, readOnly: true}
            - {name: private, mountPath: /run/dfs, readOnly: true}
            - {name: state, mountPath: /var/lib/dfs}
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
  volumeClaimTemplates:
    - metadata: {name: state}
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: {storage: 10Gi}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: dfs-namenode
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {app.kubernetes.io/name: dfs-namenode}
