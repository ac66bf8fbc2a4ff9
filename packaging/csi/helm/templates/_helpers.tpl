{{- define "driver" }}csi.dfs-go.github.io{{ end }}

{{- define "image" }}{{ printf "%s:%s" .Values.image.repository (.Values.image.tag | default .Chart.AppVersion) | quote }}{{ end }}

{{- /* Not empty where the API server knows snapshots. */}}
{{- define "snapshots" }}{{ if .Capabilities.APIVersions.Has "snapshot.storage.k8s.io/v1" }}yes{{ end }}{{ end }}

{{- /* These take a list: the chart's context, and a name. */}}
{{- define "labels" }}
{{- dict "app.kubernetes.io/name" "dfs-csi" "app.kubernetes.io/instance" (first .).Release.Name "app.kubernetes.io/component" (last .) | toJson }}
{{- end }}

{{- /* The file is root's alone, since dfs refuses a key that a group can read. So its containers run as root. */}}
{{- define "keyVolume" -}}
- name: key
  secret:
    secretName: {{ (first .).Values.secretName | default (first .).Release.Name | quote }}
    defaultMode: 0400
    items: [{key: {{ last . }}, path: key}]
{{- end }}

{{- define "clusterEnv" -}}
{{- $urls := join "," .Values.namenodes | required "set namenodes to the URLs of NameNodes, like --set 'namenodes={https://host1:8000,https://host2:8000}'" -}}
- {name: DFS_NAMENODES, value: {{ $urls | quote }}}
- {name: DFS_KEY_FILE, value: /etc/dfs/key}
{{- end }}

{{- define "confined" -}}
{runAsUser: 0, allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: {drop: [ALL]}, seccompProfile: {type: RuntimeDefault}}
{{- end }}

{{- /* Bidirectional mount propagation is only for privileged containers. */}}
{{- define "privileged" -}}
{runAsUser: 0, privileged: true, readOnlyRootFilesystem: true}
{{- end }}

{{- /* What the pods of both DaemonSets have. */}}
{{- define "onEveryNode" -}}
automountServiceAccountToken: false
enableServiceLinks: false
priorityClassName: system-node-critical
imagePullSecrets: {{ toJson .Values.imagePullSecrets }}
nodeSelector: {{ toJson .Values.node.nodeSelector }}
tolerations: {{ toJson .Values.node.tolerations }}
{{- end }}
