{{- $name := include "acached.fullName" . }}
{{- range $volume := include "acached.volumes" . | fromJsonArray }}
{{- $mode := ternary "ReadOnlyMany" "ReadWriteMany" .readOnly }}
{{- $attributes := dict "path" .path "profile" (.profile | default "general") "readOnly" (toString .readOnly) }}
{{- with .writeType }}{{ $_ := set $attributes "writeType" . }}{{ end }}
{{- if .preload }}{{ $_ := set $attributes "preload" "true" }}{{ end }}
{{- with lookup "v1" "PersistentVolume" "" .volume }}
{{- if .metadata.deletionTimestamp }}
{{- fail (printf "%s: the previous claim %s/%s is still being deleted; delete the pods that refer to it, also finished ones" $volume.value .spec.claimRef.namespace .spec.claimRef.name) }}
{{- else if ne (toJson (list .spec.csi.driver .spec.csi.volumeAttributes .spec.claimRef.namespace .spec.claimRef.name)) (toJson (list (include "acached.driverName" $) $attributes $volume.namespace $volume.name)) }}
{{- fail (printf "%s: Kubernetes cannot change the existing volume %s. Remove it in one upgrade (claim.enabled=false, or volumes.KEY=null) and add it in the next, or add another to `volumes`" $volume.value $volume.volume) }}
{{- end }}
{{- end }}
---
# Kubernetes requires a size, which limits nothing.
apiVersion: v1
kind: PersistentVolume
metadata:
  name: {{ quote .volume }}
  labels:
    {{- include "acached.labels" (list $ "volume") | nindent 4 }}
spec:
  accessModes: [{{ $mode }}]
  capacity: {storage: 1Gi}
  persistentVolumeReclaimPolicy: Retain
  claimRef: {namespace: {{ quote .namespace }}, name: {{ quote .name }}}
  {{- with .mountOptions }}
  mountOptions: {{ toJson . }}
  {{- end }}
  csi:
    driver: {{ include "acached.driverName" $ | quote }}
    volumeHandle: {{ quote .volume }}
    volumeAttributes: {{ toJson $attributes }}
    nodePublishSecretRef: {namespace: {{ quote $.Release.Namespace }}, name: {{ quote .secret }}}
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: {{ quote .name }}
  namespace: {{ quote .namespace }}
  labels:
    {{- include "acached.labels" (list $ "volume") | nindent 4 }}
spec:
  accessModes: [{{ $mode }}]
  storageClassName: ""
  volumeName: {{ quote .volume }}
  resources:
    requests: {storage: 1Gi}
{{- if .tokenSecret }}
---
apiVersion: v1
kind: Secret
metadata:
  name: {{ quote .tokenSecret }}
  namespace: {{ quote .namespace }}
  labels:
    {{- include "acached.labels" (list $ "volume") | nindent 4 }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: {{ quote .volume }}
  namespace: {{ quote .namespace }}
  labels:
    {{- include "acached.labels" (list $ "volume") | nindent 4 }}
rules:
  - {apiGroups: [""], resources: [secrets], verbs: [patch], resourceNames: [{{ quote .tokenSecret }}]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: {{ quote .volume }}
  namespace: {{ quote .namespace }}
  labels:
    {{- include "acached.labels" (list $ "volume") | nindent 4 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ quote .volume }}}
subjects:
  - {kind: ServiceAccount, name: {{ $name }}-master, namespace: {{ quote $.Release.Namespace }}}
{{- end }}
{{- end }}
