{{- /* With fewer founders, a change of replicas would change the peers, and new pods could found a second cluster. */}}
{{- if lt (int .Values.replicas) 3 }}{{ fail "replicas must be at least 3" }}{{ end }}
{{- $name := .Release.Name }}
{{- $domain := printf "%s-peers.%s.svc" $name .Release.Namespace }}
{{- $labels := dict "app.kubernetes.io/name" "dfs" "app.kubernetes.io/instance" $name | toJson }}
{{- $peers := list }}
{{- range until 3 }}{{ $peers = append $peers (printf "https://%s-%d.%s:8000" $name . $domain) }}{{ end }}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
  labels: {{ $labels }}
spec:
  serviceName: {{ $name }}-peers
  replicas: {{ .Values.replicas }}
  podManagementPolicy: Parallel
  minReadySeconds: 30 # to catch up, before the next one is replaced
  selector:
    matchLabels: {{ $labels }}
  template:
    metadata:
      labels: {{ $labels }}
      annotations:
        checksum/config: {{ toYaml .Values.config | sha256sum | quote }}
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
                matchLabels: {{ $labels }}
      initContainers:
        # A Secret is mounted as root's and readable by the group, which dfs refuses.
        - name: secret
          image: {{ .Values.initImage | quote }}
          command: [install, -m, "600", /secret/secret, /run/dfs/secret]
          securityContext: &confined
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: secret, mountPath: /secret, readOnly: true}
            - {name: private, mountPath: /run/dfs}
      containers:
        - name: server
          image: "{{ .Values.image.repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}"
          args:
            - server
            - --quiet
            - --log-format=json
            - --config=/etc/dfs/dfs.yaml
            - --secret-file=/run/dfs/secret
            - --peers={{ join "," $peers }}
            - --advertise=$(POD).{{ $domain }}
            {{- range concat (list $name (printf "%s.%s.svc" $name .Release.Namespace)) .Values.tlsNames }}
            - {{ printf "--tls-name=%s" . | quote }}
            {{- end }}
          securityContext: *confined
          env:
            - name: POD
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - {name: TMPDIR, value: /var/lib/dfs}
            {{- with (.Values.init).credentialsSecret }}
            - name: DFS_INIT_ACCESS_KEY
              valueFrom: {secretKeyRef: {name: {{ . | quote }}, key: accessKey}}
            - name: DFS_INIT_SECRET_KEY
              valueFrom: {secretKeyRef: {name: {{ . | quote }}, key: secretKey}}
            {{- end }}
            {{- with (.Values.init).buckets }}
            - {name: DFS_INIT_BUCKETS, value: {{ join "," . | quote }}}
            {{- end }}
            {{- with (.Values.init).publicBuckets }}
            - {name: DFS_INIT_PUBLIC_BUCKETS, value: {{ join "," . | quote }}}
            {{- end }}
            # For 'kubectl exec {{ $name }}-0 -- dfs ...'.
            - {name: DFS_SECRET_FILE, value: /run/dfs/secret}
            - {name: DFS_NAMENODES, value: {{ join "," $peers | quote }}}
            - {name: DFS_MEMBERS_FILE, value: /var/lib/dfs/members}
          ports:
            - {name: raft, containerPort: 7000}
            - {name: namenode, containerPort: 8000}
            - {name: datanode, containerPort: 9000}
            - {name: s3, containerPort: 9100}
          startupProbe: # the DataNode does not wait for the namespace to load
            tcpSocket: {port: 9000}
            periodSeconds: 2
            failureThreshold: 300
          livenessProbe: # a stalled NameNode exits by itself, and no restart mends a disk
            tcpSocket: {port: 9000}
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe: # the namespace is loaded, and the gateway reaches a leader
            httpGet: {port: 9109, path: /health}
            periodSeconds: 5
            timeoutSeconds: 5
          resources: {{ toJson .Values.resources }}
          volumeMounts:
            - {name: config, mountPath: /etc/dfs, readOnly: true}
            - {name: private, mountPath: /run/dfs, readOnly: true}
            - {name: state, mountPath: /var/lib/dfs}
      volumes:
        - name: config
          configMap: {name: {{ $name }}}
        - name: secret
          secret:
            secretName: {{ .Values.secretName | default $name }}
            defaultMode: 0440
            items: [{key: secret, path: secret}]
        - name: private
          emptyDir: {medium: Memory, sizeLimit: 1Mi}
  volumeClaimTemplates:
    - metadata: {name: state}
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.storage.className }}
        storageClassName: {{ . | quote }}
        {{- end }}
        resources:
          requests: {storage: {{ .Values.storage.size | quote }}}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}
  labels: {{ $labels }}
data:
  dfs.yaml: {{ toYaml .Values.config | quote }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-peers
  labels: {{ $labels }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true # none is ready before they have found each other
  selector: {{ $labels }}
  ports:
    - {name: raft, port: 7000}
    - {name: namenode, port: 8000}
    - {name: datanode, port: 9000}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}
  labels: {{ $labels }}
spec:
  selector: {{ $labels }}
  ports:
    - {name: s3, port: 9100}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ $name }}
  labels: {{ $labels }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {{ $labels }}
