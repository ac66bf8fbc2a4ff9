apiVersion: v1
kind: Service
metadata:
  name: dfs-datanode
spec:
  clusterIP: None
  publishNotReadyAddresses: true # none is ready before the leader has reached it by its name
  selector: {app.kubernetes.io/name: dfs-datanode}
  ports:
    - {name: chunks, port: 9000}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: dfs-datanode
spec:
  serviceName: dfs-datanode
  replicas: 3 # drain a DataNode before you lower this
  podManagementPolicy: Parallel
  minReadySeconds: 15 # to catch up, before the next one is replaced
  selector:
    matchLabels: {app.kubernetes.io/name: dfs-datanode}
  template:
    metadata:
      labels: {app.kubernetes.io/name: dfs-datanode}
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
                matchLabels: {app.kubernetes.io/name: dfs-datanode}
      initContainers:
        # A Secret is mounted as root's and readable by the group, which dfs refuses.
        - name: secret
          image: busybox:1.37
          command: [install, -m, "600", /secret/join, /run/dfs/join]
          securityContext: &confined
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: secret, mountPath: /secret, readOnly: true}
            - {name: private, mountPath: /run/dfs}
      containers:
        - name: datanode
          image: dfs-go
          args: [datanode, --config, /etc/dfs/dfs.yaml]
          securityContext: *confined
          env:
            - name: DFS_DATANODE_ID
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - name: DFS_DATANODE_SELF
              value: http://$(DFS_DATANODE_ID).dfs-datanode.dfs.svc:9000
          ports:
            - {name: chunks, containerPort: 9000}
          startupProbe:
            tcpSocket: {port: 9000}
            periodSeconds: 2
            failureThreshold: 300
          livenessProbe: # not /health: one whose disk takes no chunks still serves those that it has
            tcpSocket: {port: 9000}
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet: {port: 9000, path: /ready}
            periodSeconds: 5
            timeoutSeconds: 5
          resources:
            requests: {cpu: 250m, memory: 1Gi}
            limits: {memory: 1Gi}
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
            items: [{key: join, path: join}]
        - name: private
          emptyDir: {medium: Memory, sizeLimit: 1Mi}
  volumeClaimTemplates:
    - metadata: {name: state}
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: {storage: 100Gi}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: dfs-datanode
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {app.kubernetes.io/name: dfs-datanode}
