{{- $name := include "acached.fullName" . }}
{{- $hooks := .Values.hooks }}
{{- $checksum := include "acached.setup" . | sha256sum }}
{{- $jobs := dict }}
{{- if $hooks.check.enabled }}
{{- $status := dig "data" dict (lookup "v1" "ConfigMap" .Release.Namespace (print $name "-status")) }}
{{- $drivers := lookup "apps/v1" "DaemonSet" .Release.Namespace (print $name "-csi") }}
{{- $isApplied := and (dig "status" "numberReady" 0 $drivers | empty | not) (eq (get $status "checksum") $checksum) (eq (get $status "failures") "0") }}
{{- $_ := set $jobs "check" ($isApplied | ternary "post-install" "post-install,post-upgrade") }}
{{- /* A worker stops before its successor starts, so a new image is tried first. */}}
{{- range dig "spec" "template" "spec" "containers" list $drivers }}
{{- if ne .image (include "acached.image" $) }}{{ $_ := set $jobs "image" "pre-upgrade" }}{{ end }}
{{- end }}
{{- end }}
{{- if $hooks.uninstall.enabled }}{{ $_ := set $jobs "uninstall" "pre-delete" }}{{ end }}
{{- range $job, $when := $jobs }}
{{- $timeout := int (get $hooks $job | default $hooks.check).timeoutSeconds }}
---
apiVersion: batch/v1
kind: Job
metadata:
  {{- include "acached.metadata" (list $ $job "hook") | nindent 2 }}
  annotations:
    helm.sh/hook: {{ $when }}
    helm.sh/hook-weight: "1"
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
    helm.sh/hook-output-log-policy: hook-failed
spec:
  backoffLimit: 0
  activeDeadlineSeconds: {{ add $timeout 600 }}
  ttlSecondsAfterFinished: 3600
  template:
    metadata:
      {{- include "acached.podMetadata" (list $ "hook" $.Values.master (dict "sidecar.istio.io/inject" "false" "linkerd.io/inject" "disabled")) | nindent 6 }}
    spec:
      {{- include "acached.podSpec" (list $ (omit $.Values.master "affinity")) | nindent 6 }}
      {{- include "acached.nonRootPod" $ | nindent 6 }}
      serviceAccountName: {{ $name }}-{{ eq $job "image" | ternary "worker" "hook" }}
      restartPolicy: Never
      terminationGracePeriodSeconds: 1
      containers:
        - name: {{ $job }}
          {{- include "acached.container" $ | nindent 10 }}
          command: {{ eq $job "image" | ternary (list "acached" "--version") (list "acached-hook" $job) | toJson }}
          env:
            - {name: NAMESPACE, value: {{ quote $.Release.Namespace }}}
            - {name: RELEASE, value: {{ quote $.Release.Name }}}
            - {name: REVISION, value: {{ quote $.Release.Revision }}}
            - {name: FULL_NAME, value: {{ quote $name }}}
            - {name: DRIVER_NAME, value: {{ include "acached.driverName" $ | quote }}}
            - {name: CHECKSUM, value: {{ quote $checksum }}}
            - {name: ALLOW_NO_NODES, value: {{ or $hooks.check.allowNoNodes $.Release.IsUpgrade | quote }}}
            - {name: TIMEOUT_SECONDS, value: {{ quote $timeout }}}
            - {name: ACACHED_MASTER, value: {{ include "acached.masterAddresses" $ | quote }}}
          resources: {{ include "acached.helperResources" $ }}
          volumeMounts:
            - {name: run, mountPath: /run/acached}
            {{- include "acached.apiMount" $ | nindent 12 }}
      volumes:
        - {name: run, emptyDir: {medium: Memory}}
        {{- include "acached.apiVolume" $ | nindent 8 }}
{{- end }}
{{- if $jobs }}
---
apiVersion: v1
kind: ServiceAccount
metadata:
  {{- include "acached.metadata" (list . "hook" "hook") | nindent 2 }}
automountServiceAccountToken: false
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  {{- include "acached.metadata" (list . "hook" "hook") | nindent 2 }}
rules:
  - {apiGroups: [""], resources: [configmaps], verbs: [get], resourceNames: [{{ $name }}-status]}
  - {apiGroups: [""], resources: [secrets], verbs: [get], resourceNames: [{{ $name }}-hook]}
  - {apiGroups: [""], resources: [events], verbs: [list]}
  - {apiGroups: [apps], resources: [daemonsets], verbs: [get], resourceNames: [{{ $name }}-csi]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  {{- include "acached.metadata" (list . "hook" "hook") | nindent 2 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ $name }}-hook}
subjects:
  - {kind: ServiceAccount, name: {{ $name }}-hook, namespace: {{ quote .Release.Namespace }}}
{{- end }}
{{- if $hooks.uninstall.enabled }}
{{- $role := printf "%s.uninstall" (include "acached.id" .) }}
{{- range list "ClusterRole" "ClusterRoleBinding" }}
---
# This exists only during `helm uninstall`, to find the pods that use volumes.
apiVersion: rbac.authorization.k8s.io/v1
kind: {{ . }}
metadata:
  name: {{ $role }}
  labels:
    {{- include "acached.labels" (list $ "hook") | nindent 4 }}
  annotations:
    helm.sh/hook: pre-delete
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded,hook-failed
{{- if eq . "ClusterRole" }}
rules:
  - {apiGroups: [""], resources: [pods, persistentvolumes], verbs: [list]}
{{- else }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: {{ $role }}}
subjects:
  - {kind: ServiceAccount, name: {{ $name }}-hook, namespace: {{ quote $.Release.Namespace }}}
{{- end }}
{{- end }}
{{- end }}
