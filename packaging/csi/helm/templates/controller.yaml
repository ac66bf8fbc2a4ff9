{{- $labels := include "labels" (list . "controller") }}
{{- /* Without --handle-volume-inuse-error=false the resizer would watch all pods. */}}
{{- $sidecars := dict "provisioner" "--extra-create-metadata" "resizer" "--handle-volume-inuse-error=false" }}
{{- if include "snapshots" . }}{{ $_ := set $sidecars "snapshotter" "" }}{{ end }}
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ .Release.Name }}-controller
  labels: {{ $labels }}
spec:
  replicas: {{ .Values.controller.replicas }}
  selector:
    matchLabels: {{ $labels }}
  template:
    metadata:
      labels: {{ $labels }}
      annotations: {kubectl.kubernetes.io/default-container: controller}
    spec:
      serviceAccountName: {{ .Release.Name }}-controller
      enableServiceLinks: false
      priorityClassName: system-cluster-critical
      imagePullSecrets: {{ toJson .Values.imagePullSecrets }}
      nodeSelector: {{ toJson .Values.controller.nodeSelector }}
      tolerations: {{ toJson .Values.controller.tolerations }}
      containers:
        - name: controller
          image: {{ include "image" . }}
          command: [/usr/bin/dfs-csi]
          args:
            - controller
            - --endpoint=unix:///csi/csi.sock
            - {{ printf "--root=%s" .Values.root | quote }}
          env:
            {{- include "clusterEnv" . | nindent 12 }}
          securityContext: {{ include "confined" . }}
          resources: {{ toJson .Values.controller.resources }}
          volumeMounts:
            - {name: socket, mountPath: /csi}
            - {name: key, mountPath: /etc/dfs, readOnly: true}
        {{- range $name, $flag := $sidecars }}
        - name: {{ $name }}
          image: {{ get $.Values.sidecars $name | quote }}
          args:
            - --csi-address=/csi/csi.sock
            - --leader-election
            - --timeout=2m
            {{- with $flag }}
            - {{ . }}
            {{- end }}
          securityContext: {{ include "confined" $ }}
          resources: {{ toJson $.Values.sidecars.resources }}
          volumeMounts:
            - {name: socket, mountPath: /csi}
        {{- end }}
      volumes:
        - name: socket
          emptyDir: {}
        {{- include "keyVolume" (list . "controller.key") | nindent 8 }}
