apiVersion: storage.k8s.io/v1
kind: CSIDriver
metadata:
  name: {{ include "driver" . }}
  labels: {{ include "labels" (list . "driver") }}
spec:
  attachRequired: false
  fsGroupPolicy: File
  volumeLifecycleModes: [Persistent]
{{- with .Values.storageClass }}
{{- if .create }}
---
apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata:
  name: {{ .name | quote }}
  labels: {{ include "labels" (list $ "driver") }}
  {{- if .default }}
  annotations: {storageclass.kubernetes.io/is-default-class: "true"}
  {{- end }}
provisioner: {{ include "driver" $ }}
allowVolumeExpansion: true
reclaimPolicy: {{ .reclaimPolicy }}
{{- with .mountOptions }}
mountOptions: {{ toJson . }}
{{- end }}
{{- with .parameters }}
parameters:
  {{- range $name, $value := . }}
  {{- /* A million from a file of values would be written as 1e+06. */}}
  {{ $name }}: {{ kindIs "string" $value | ternary $value (int64 $value) | quote }}
  {{- end }}
{{- end }}
{{- end }}
{{- end }}
{{- if and .Values.volumeSnapshotClass.create (include "snapshots" .) }}
---
apiVersion: snapshot.storage.k8s.io/v1
kind: VolumeSnapshotClass
metadata:
  name: {{ .Values.volumeSnapshotClass.name | quote }}
  labels: {{ include "labels" (list . "driver") }}
driver: {{ include "driver" . }}
deletionPolicy: {{ .Values.volumeSnapshotClass.deletionPolicy }}
{{- end }}
