{{- if .Values.storageClass.enabled }}
{{- $name := include "acached.fullName" . }}
{{- $role := printf "%s.controller" (include "acached.id" .) }}
{{- with .Values.storageClass }}
apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata:
  name: {{ .name | default (include "acached.driverName" $) | quote }}
  labels:
    {{- include "acached.labels" (list $ "controller") | nindent 4 }}
provisioner: {{ include "acached.driverName" $ | quote }}
reclaimPolicy: {{ .reclaimPolicy }}
{{- with .mountOptions }}
mountOptions: {{ toJson . }}
{{- end }}
parameters:
  path: {{ clean .path | quote }}
  deleteData: {{ quote .deleteData }}
  profile: {{ .profile }}
  {{- with .writeType }}
  writeType: {{ . }}
  {{- end }}
  csi.storage.k8s.io/provisioner-secret-name: {{ $name }}-provisioner
  csi.storage.k8s.io/provisioner-secret-namespace: {{ quote $.Release.Namespace }}
  # The chart has no resizer, but a volume cannot get this Secret later.
  csi.storage.k8s.io/controller-expand-secret-name: {{ $name }}-provisioner
  csi.storage.k8s.io/controller-expand-secret-namespace: {{ quote $.Release.Namespace }}
  csi.storage.k8s.io/node-publish-secret-name: {{ $name }}-class
  csi.storage.k8s.io/node-publish-secret-namespace: {{ quote $.Release.Namespace }}
{{- end }}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  {{- include "acached.metadata" (list . "controller" "controller") | nindent 2 }}
spec:
  replicas: 1
  strategy: {type: Recreate}
  selector:
    matchLabels:
      {{- include "acached.selector" (list . "controller") | nindent 6 }}
  template:
    metadata:
      {{- $annotations := dict "acached/config" (include "acached.config" (list . "csi") | sha256sum) }}
      {{- include "acached.podMetadata" (list . "controller" .Values.controller $annotations) | nindent 6 }}
    spec:
      {{- include "acached.podSpec" (list . (include "acached.scheduling" (list . "controller") | fromJson)) | nindent 6 }}
      {{- include "acached.nonRootPod" . | nindent 6 }}
      serviceAccountName: {{ $name }}-controller
      containers:
        - name: controller
          {{- include "acached.container" . | nindent 10 }}
          args: [--role=csi, --state=/run/acached/state, --set=csi.socket=/run/acached/csi.sock]
          ports:
            - {name: metrics, containerPort: 7100}
          {{- include "acached.probes" . | nindent 10 }}
          resources: {{ toJson .Values.controller.resources }}
          volumeMounts:
            - {name: run, mountPath: /run/acached}
            - {name: config, mountPath: /etc/acached, readOnly: true}
        - name: provisioner
          {{- set (include "acached.container" . | fromYaml) "image" .Values.controller.provisionerImage | toYaml | nindent 10 }}
          args: [--csi-address=/run/acached/csi.sock, --timeout=60s]
          resources: {{ toJson .Values.controller.resources }}
          volumeMounts:
            - {name: run, mountPath: /run/acached}
            {{- include "acached.apiMount" . | nindent 12 }}
      volumes:
        - {name: run, emptyDir: {medium: Memory}}
        {{- include "acached.configVolume" (list . "csi") | nindent 8 }}
        {{- include "acached.apiVolume" . | nindent 8 }}
---
apiVersion: v1
kind: ServiceAccount
metadata:
  {{- include "acached.metadata" (list . "controller" "controller") | nindent 2 }}
automountServiceAccountToken: false
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ $role }}
  labels:
    {{- include "acached.labels" (list . "controller") | nindent 4 }}
rules:
  - {apiGroups: [""], resources: [persistentvolumes], verbs: [get, list, watch, create, patch, delete]}
  - {apiGroups: [""], resources: [persistentvolumeclaims], verbs: [get, list, watch, update]}
  - {apiGroups: [""], resources: [events], verbs: [create, update, patch]}
  - {apiGroups: [storage.k8s.io], resources: [storageclasses], verbs: [get, list, watch]}
  # For other classes of this driver, with WaitForFirstConsumer.
  - {apiGroups: [""], resources: [nodes], verbs: [get]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: {{ $role }}
  labels:
    {{- include "acached.labels" (list . "controller") | nindent 4 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: {{ $role }}}
subjects:
  - {kind: ServiceAccount, name: {{ $name }}-controller, namespace: {{ quote .Release.Namespace }}}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  {{- include "acached.metadata" (list . "controller" "controller") | nindent 2 }}
rules:
  - {apiGroups: [""], resources: [secrets], verbs: [get], resourceNames: [{{ $name }}-provisioner]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  {{- include "acached.metadata" (list . "controller" "controller") | nindent 2 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ $name }}-controller}
subjects:
  - {kind: ServiceAccount, name: {{ $name }}-controller, namespace: {{ quote .Release.Namespace }}}
{{- end }}
