{{- $labels := include "labels" (list . "node") }}
{{- $pluginDir := printf "%s/plugins/%s" .Values.kubeletDir (include "driver" .) }}
{{- $kubeletAppliesFSGroup := .Values.node.kubeletAppliesFSGroup }}
{{- if kindIs "invalid" $kubeletAppliesFSGroup }}
  {{- $installed := lookup "apps/v1" "DaemonSet" .Release.Namespace (printf "%s-node" .Release.Name) }}
  {{- $kubeletAppliesFSGroup = and $installed (not (contains "--apply-fs-group" (toJson $installed.spec))) }}
{{- end }}
apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: {{ .Release.Name }}-node
  labels: {{ $labels }}
spec:
  selector:
    matchLabels: {{ $labels }}
  template:
    metadata:
      labels: {{ $labels }}
      annotations: {kubectl.kubernetes.io/default-container: node}
    spec:
      {{- include "onEveryNode" . | nindent 6 }}
      containers:
        - name: node
          image: {{ include "image" . }}
          command: [/usr/bin/dfs-csi]
          args:
            - node
            - --endpoint=unix:///csi/csi.sock
            - --node-id=$(NODE)
            - --mounter=/run/dfs-csi/mounter.sock
            - {{ printf "--root=%s" .Values.root | quote }}
            {{- if not $kubeletAppliesFSGroup }}
            - --apply-fs-group
            {{- end }}
          env:
            - name: NODE
              valueFrom: {fieldRef: {fieldPath: spec.nodeName}}
            {{- include "clusterEnv" . | nindent 12 }}
          securityContext: {{ include "privileged" . }}
          resources: {{ toJson .Values.node.resources }}
          volumeMounts:
            - {name: plugin, mountPath: /csi}
            - {name: mounter, mountPath: /run/dfs-csi}
            - {name: kubelet, mountPath: {{ .Values.kubeletDir | quote }}, mountPropagation: Bidirectional}
            - {name: key, mountPath: /etc/dfs, readOnly: true}
        - name: registrar
          image: {{ .Values.sidecars.registrar | quote }}
          args:
            - --csi-address=/csi/csi.sock
            - {{ printf "--kubelet-registration-path=%s/csi.sock" $pluginDir | quote }}
          securityContext: {{ include "confined" . }}
          resources: {{ toJson .Values.sidecars.resources }}
          volumeMounts:
            - {name: plugin, mountPath: /csi}
            - {name: registry, mountPath: /registration}
      volumes:
        - name: plugin
          hostPath: {path: {{ $pluginDir | quote }}, type: DirectoryOrCreate}
        - name: registry
          hostPath: {path: {{ printf "%s/plugins_registry" .Values.kubeletDir | quote }}, type: Directory}
        - name: mounter
          hostPath: {path: /run/dfs-csi, type: DirectoryOrCreate}
        - name: kubelet
          hostPath: {path: {{ .Values.kubeletDir | quote }}, type: Directory}
        {{- include "keyVolume" (list . "node.key") | nindent 8 }}
