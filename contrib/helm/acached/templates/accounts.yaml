{{- $name := include "acached.fullName" . }}
{{- $setup := include "acached.setup" . | fromJson }}
{{- range list "master" "worker" "csi" "guard" }}
---
apiVersion: v1
kind: ServiceAccount
metadata:
  {{- include "acached.metadata" (list $ . .) | nindent 2 }}
  {{- with and (has . (list "master" "worker")) $.Values.serviceAccount.annotations }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
automountServiceAccountToken: false
{{- end }}
{{- $read := list (include "acached.keySecret" .) (print $name "-state") }}
{{- $write := list (print $name "-state") }}
{{- if not .Values.clusterKey.existingSecret }}{{ $write = append $write (print $name "-key") }}{{ end }}
{{- $claims := list }}
{{- range until 5 }}{{ $claims = append $claims (printf "journal-%s-master-%d" $name .) }}{{ end }}
{{- range $setup.storages }}{{ $read = append $read .secret }}{{ end }}
{{- range $setup.tokens }}{{ $write = append $write .secret }}{{ end }}
---
# For acached-setup.  Kubernetes cannot limit `create` to names.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  {{- include "acached.metadata" (list . "master" "master") | nindent 2 }}
rules:
  - {apiGroups: [""], resources: [secrets, events], verbs: [create]}
  - {apiGroups: [""], resources: [secrets], verbs: [get], resourceNames: {{ compact $read | uniq | toJson }}}
  - {apiGroups: [""], resources: [secrets], verbs: [patch], resourceNames: {{ toJson $write }}}
  - {apiGroups: [""], resources: [configmaps], verbs: [get], resourceNames: [{{ $name }}-setup, {{ $name }}-status]}
  - {apiGroups: [""], resources: [configmaps], verbs: [patch], resourceNames: [{{ $name }}-status]}
  - {apiGroups: [""], resources: [persistentvolumeclaims], verbs: [patch], resourceNames: {{ toJson $claims }}}
  {{- if (include "acached.guard" . | fromJson).enabled }}
  - {apiGroups: [""], resources: [pods], verbs: [get, list, create, delete]}
  - {apiGroups: [""], resources: [podtemplates], verbs: [get], resourceNames: [{{ $name }}-guard]}
  - {apiGroups: [apps], resources: [daemonsets], verbs: [get], resourceNames: [{{ $name }}-guard]}
  {{- end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  {{- include "acached.metadata" (list . "master" "master") | nindent 2 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ $name }}-master}
subjects:
  - {kind: ServiceAccount, name: {{ $name }}-master, namespace: {{ quote .Release.Namespace }}}
