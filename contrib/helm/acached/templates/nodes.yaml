{{- $name := include "acached.fullName" . }}
{{- $id := include "acached.id" . }}
{{- $guard := include "acached.guard" . | fromJson }}
{{- $classes := list }}
{{- range list "master" "worker" "csi" "controller" }}
{{- $classes = append $classes (include "acached.priorityClass" (list $ .)) }}
{{- end }}
{{- $system := list "system-node-critical" "system-cluster-critical" }}
{{- if and (dig "priorityQuota" true (pick .Values "priorityQuota")) (or (has (first $system) $classes) (has (last $system) $classes)) }}
---
# Some clusters admit the system classes only where a quota names them.
apiVersion: v1
kind: ResourceQuota
metadata:
  {{- include "acached.metadata" (list . "critical-pods" "") | nindent 2 }}
spec:
  hard: {pods: 1M}
  scopeSelector:
    matchExpressions:
      - {scopeName: PriorityClass, operator: In, values: {{ toJson $system }}}
{{- end }}
{{- if has (print "surge." $id) $classes }}
---
apiVersion: scheduling.k8s.io/v1
kind: PriorityClass
metadata:
  name: surge.{{ $id }}
  labels:
    {{- include "acached.labels" (list . "worker") | nindent 4 }}
value: 1000000000
preemptionPolicy: Never
{{- end }}

{{- $readers := list }}
{{- if include "acached.zoneLabel" . }}{{ $readers = list "worker" }}{{ end }}
{{- if $guard.enabled }}{{ $readers = concat $readers (list "master" "guard") }}{{ end }}
{{- range list (list "nodes" "get" $readers) (list "events" "create" (list "csi")) }}
{{- if last . }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ $id }}.{{ first . }}
  labels:
    {{- include "acached.labels" (list $ "") | nindent 4 }}
rules:
  - {apiGroups: [""], resources: [{{ first . }}], verbs: [{{ index . 1 }}]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: {{ $id }}.{{ first . }}
  labels:
    {{- include "acached.labels" (list $ "") | nindent 4 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: {{ $id }}.{{ first . }}}
subjects:
  {{- range last . }}
  - {kind: ServiceAccount, name: {{ $name }}-{{ . }}, namespace: {{ quote $.Release.Namespace }}}
  {{- end }}
{{- end }}
{{- end }}

{{- /*
An autoscaler removes a node only if its pods would fit elsewhere, so a guard has no
affinity, and has the tolerations of the workers and the masters.  It omits those that
may match Karpenter's taint, or Karpenter would not wait for it.  A guard bypasses the
scheduler, so on its own node only NoExecute taints matter.
*/}}
{{- define "acached.guardSpec" -}}
{{- $guard := include "acached.guard" . | fromJson }}
{{- $karpenter := include "acached.karpenterTaints" . | fromJsonArray }}
{{- $tolerations := list }}
{{- range concat (.Values.worker.tolerations | default list) (.Values.master.tolerations | default list) }}
{{- if and .key (not (has .key $karpenter)) }}{{ $tolerations = append $tolerations . }}{{ end }}
{{- end }}
{{- $tolerations = append (uniq $tolerations) (dict "operator" "Exists" "effect" "NoExecute") -}}
{{ include "acached.podSpec" (list . (dict "nodeSelector" dict "tolerations" $tolerations "priorityClassName" (include "acached.priorityClass" (list . "worker")))) }}
{{ include "acached.nonRootPod" . }}
{{ include "acached.network" .Values }}
serviceAccountName: {{ include "acached.fullName" . }}-guard
terminationGracePeriodSeconds: {{ int $guard.timeoutSeconds }}
containers:
  - name: guard
    {{- include "acached.container" . | nindent 4 }}
    command: [acached-node, guard]
    env:
      {{- include "acached.hostNameEnv" . | nindent 6 }}
    resources: {{ include "acached.helperResources" . }}
    volumeMounts:
      {{- include "acached.apiMount" . | nindent 6 }}
volumes:
  {{- /* The token must outlast the grace period without a renewal. */}}
  {{- include "acached.apiVolume" . | replace "{path: token}" (printf "{path: token, expirationSeconds: %d}" (add 86400 (mul 5 $guard.timeoutSeconds))) | nindent 2 }}
{{- end }}

{{- if $guard.enabled }}
{{- $spec := include "acached.guardSpec" . }}
{{- $labels := dict "app.kubernetes.io/name" "acached" "app.kubernetes.io/component" "guard" "acached/guard" $name "acached/template" (sha256sum $spec | trunc 12) }}
---
# The leader's setup container creates a pod from this on each node with a worker.
apiVersion: v1
kind: PodTemplate
metadata:
  {{- include "acached.metadata" (list . "guard" "guard") | nindent 2 }}
template:
  metadata:
    labels: {{ merge $labels .Values.worker.podLabels | toJson }}
    annotations:
      cluster-autoscaler.kubernetes.io/safe-to-evict: "true"
      sidecar.istio.io/inject: "false"
      linkerd.io/inject: disabled
  spec:
    {{- $spec | nindent 4 }}
---
# This runs on no node.  It is the guards' second owner, since Karpenter takes a
# node for empty only if a DaemonSet owns each of its pods.
{{- $none := dict "acached/guard-owner" $name }}
apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: {{ $name }}-guard
  namespace: {{ quote .Release.Namespace }}
spec:
  selector:
    matchLabels: {{ toJson $none }}
  template:
    metadata:
      labels: {{ toJson $none }}
    spec:
      {{- set (omit (fromYaml $spec) "hostNetwork") "nodeSelector" $none | toYaml | nindent 6 }}
{{- end }}
