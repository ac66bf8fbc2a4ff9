{{- /* The mounts of a node die with this pod. So nothing restarts it unasked: no rollout, and no liveness probe. */}}
{{- $labels := include "labels" (list . "mounter") }}
apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: {{ .Release.Name }}-mounter
  labels: {{ $labels }}
spec:
  updateStrategy: {type: OnDelete}
  selector:
    matchLabels: {{ $labels }}
  template:
    metadata:
      labels: {{ $labels }}
    spec:
      {{- include "onEveryNode" . | nindent 6 }}
      hostNetwork: true
      dnsPolicy: ClusterFirstWithHostNet
      hostPID: true # a mount reads its callers' signals and mappings in /proc
      terminationGracePeriodSeconds: 120 # it serves pods for 100 of them, and then commits
      containers:
        - name: mounter
          image: {{ include "image" . }}
          command: [/usr/bin/dfs-csi]
          args:
            - mounter
            - --listen=/run/dfs-csi/mounter.sock
            - --state-dir=/var/lib/dfs-csi
          env:
            {{- include "clusterEnv" . | nindent 12 }}
          securityContext: {{ include "privileged" . }}
          resources: {{ toJson .Values.mounter.resources }}
          volumeMounts:
            - {name: mounter, mountPath: /run/dfs-csi}
            - {name: state, mountPath: /var/lib/dfs-csi}
            - {name: kubelet, mountPath: {{ .Values.kubeletDir | quote }}, mountPropagation: Bidirectional}
            - {name: key, mountPath: /etc/dfs, readOnly: true}
      volumes:
        - name: mounter
          hostPath: {path: /run/dfs-csi, type: DirectoryOrCreate}
        - name: state
          hostPath: {path: {{ .Values.mounter.stateDir | quote }}, type: DirectoryOrCreate}
        - name: kubelet
          hostPath: {path: {{ .Values.kubeletDir | quote }}, type: Directory}
        {{- include "keyVolume" (list . "node.key") | nindent 8 }}
