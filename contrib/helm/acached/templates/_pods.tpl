{{/* The labels and annotations of a pod.  Takes (list ROOT COMPONENT VALUES ANNOTATIONS). */}}
{{- define "acached.podMetadata" -}}
{{- $values := index . 2 -}}
labels:
  {{- merge (include "acached.selector" (list (first .) (index . 1)) | fromYaml) $values.podLabels | toYaml | nindent 2 }}
{{- with merge (index . 3) $values.podAnnotations }}
annotations:
  {{- toYaml . | nindent 2 }}
{{- end }}
{{- end }}

{{/* What all pods have in common.  Takes (list ROOT VALUES); VALUES may override imagePullSecrets. */}}
{{- define "acached.podSpec" -}}
{{- $values := last . -}}
automountServiceAccountToken: false
enableServiceLinks: false
{{- with dig "imagePullSecrets" (first .).Values.imagePullSecrets $values }}
imagePullSecrets:
  {{- toYaml . | nindent 2 }}
{{- end }}
nodeSelector:
  {{- merge (dict "kubernetes.io/os" "linux") $values.nodeSelector | toYaml | nindent 2 }}
{{- range $field := list "tolerations" "affinity" "priorityClassName" }}
{{- with get $values $field }}
{{ dict $field . | toYaml }}
{{- end }}
{{- end }}
{{- end }}

{{- define "acached.nonRootPod" -}}
securityContext:
  runAsNonRoot: true
  runAsUser: 10001
  runAsGroup: 10001
  fsGroup: 10001
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: {type: RuntimeDefault}
{{- end }}

{{- define "acached.container" -}}
image: {{ include "acached.image" . | quote }}
imagePullPolicy: {{ .Values.image.pullPolicy }}
terminationMessagePolicy: FallbackToLogsOnError
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: {drop: [ALL]}
{{- end }}

{{/* The kubelet creates host paths for root.  Takes (list ROOT VOLUME_MOUNTS RESOURCES). */}}
{{- define "acached.chownContainer" -}}
{{- $root := first . -}}
- name: chown
  image: {{ include "acached.image" $root | quote }}
  imagePullPolicy: {{ $root.Values.image.pullPolicy }}
  terminationMessagePolicy: FallbackToLogsOnError
  command: [chown, "10001:10001"{{ range index . 1 }}, {{ quote .mountPath }}{{ end }}]
  securityContext:
    runAsNonRoot: false
    runAsUser: 0
    allowPrivilegeEscalation: false
    readOnlyRootFilesystem: true
    capabilities: {drop: [ALL], add: [CHOWN]}
  resources: {{ last . | toJson }}
  volumeMounts:
    {{- index . 1 | toYaml | nindent 4 }}
{{- end }}

{{- define "acached.probes" -}}
startupProbe:
  httpGet: {path: /livez, port: metrics}
  periodSeconds: 1
  timeoutSeconds: 5
  failureThreshold: 300
livenessProbe:
  httpGet: {path: /livez, port: metrics}
  periodSeconds: 10
  timeoutSeconds: 5
  failureThreshold: 6
readinessProbe:
  httpGet: {path: /readyz, port: metrics}
  periodSeconds: 2
  timeoutSeconds: 2
  failureThreshold: 2
{{- end }}

{{- define "acached.hostNameEnv" -}}
- name: ACACHED_HOST_NAME
  valueFrom: {fieldRef: {fieldPath: spec.nodeName}}
{{- end }}

{{/* The volume with /etc/acached/acached.conf.  Takes (list ROOT ROLE). */}}
{{- define "acached.configVolume" -}}
- name: config
  configMap:
    name: {{ include "acached.fullName" (first .) }}-config
    items: [{key: {{ last . }}.conf, path: acached.conf}]
{{- end }}

{{/* Access to the Kubernetes API, for single containers of a pod. */}}
{{- define "acached.apiVolume" -}}
- name: kubernetes-api
  projected:
    sources:
      - serviceAccountToken: {path: token}
      - configMap: {name: kube-root-ca.crt, items: [{key: ca.crt, path: ca.crt}]}
      - downwardAPI: {items: [{path: namespace, fieldRef: {fieldPath: metadata.namespace}}]}
{{- end }}

{{- define "acached.apiMount" -}}
- {name: kubernetes-api, mountPath: /var/run/secrets/kubernetes.io/serviceaccount, readOnly: true}
{{- end }}

{{/* What masters and workers need to access the storages. */}}
{{- define "acached.storageEnv" -}}
{{- with .Values.serviceAccount.roleArn }}
- {name: AWS_ROLE_ARN, value: {{ quote . }}}
- {name: AWS_WEB_IDENTITY_TOKEN_FILE, value: /var/run/secrets/acached/token}
{{- end }}
{{- with .Values.extraEnv }}
{{ toYaml . }}
{{- end }}
{{- end }}

{{- define "acached.storageMounts" -}}
{{- if or .Values.serviceAccount.roleArn .Values.serviceAccount.projectToken }}
- {name: storage-token, mountPath: /var/run/secrets/acached, readOnly: true}
{{- end }}
{{- with .Values.extraVolumeMounts }}
{{ toYaml . }}
{{- end }}
{{- end }}

{{- define "acached.storageVolumes" -}}
{{- if or .Values.serviceAccount.roleArn .Values.serviceAccount.projectToken }}
- name: storage-token
  projected:
    sources:
      - serviceAccountToken: {path: token, audience: {{ quote .Values.serviceAccount.audience }}}
{{- end }}
{{- with .Values.extraVolumes }}
{{ toYaml . }}
{{- end }}
{{- end }}

{{/* The NoSchedule taints of a node that Karpenter removes: since its release 1.0, and before. */}}
{{- define "acached.karpenterTaints" -}}
["karpenter.sh/disrupted", "karpenter.sh/disruption"]
{{- end }}

{{/*
Karpenter evicts even the pods of DaemonSets, unless they tolerate its taint.
Takes the values of a pod, and adds to their tolerations in place.
*/}}
{{- define "acached.tolerateKarpenter" -}}
{{- $tolerations := .tolerations | default list }}
{{- if not (has (dict "operator" "Exists") $tolerations) }}
{{- range include "acached.karpenterTaints" . | fromJsonArray }}
{{- $tolerations = append $tolerations (dict "key" . "operator" "Exists" "effect" "NoSchedule") }}
{{- end }}
{{- $_ := set . "tolerations" (uniq $tolerations) }}
{{- end }}
{{- end }}

{{/* The settings of the driver's pods, other than where they run, as JSON. */}}
{{- define "acached.driverSettings" -}}
{{- $settings := pick .Values.csi "resources" "priorityClassName" "podLabels" "podAnnotations" | deepCopy }}
{{- /* Jobs need their volumes while they terminate. */}}
{{- $_ := merge $settings (dict "podAnnotations" (dict "cluster-autoscaler.kubernetes.io/enable-ds-eviction" "false")) }}
{{- /* This is a setting so that an older standby keeps its template until standby.upgrade. */}}
{{- $_ := set $settings "tolerateKarpenter" true }}
{{- if .Values.hostNetwork }}{{ $_ := set $settings "hostNetwork" true }}{{ end }}
{{- merge (dict "image" (include "acached.image" .) "pullPolicy" .Values.image.pullPolicy "imagePullSecrets" .Values.imagePullSecrets) $settings | toJson }}
{{- end }}

{{/*
Helm 4 waits until all pods of a DaemonSet have its newest template, even with
OnDelete.  So a standby that runs keeps its settings, unless standby.upgrade is set.
*/}}
{{- define "acached.standbySettings" -}}
{{- $name := print (include "acached.fullName" .) "-standby" }}
{{- $standby := lookup "apps/v1" "DaemonSet" .Release.Namespace $name }}
{{- $runs := dig "status" "numberReady" 0 $standby }}
{{- if and $standby (not $runs) }}
{{- /* It is not ready while the driver is down. */}}
{{- range (lookup "v1" "Pod" .Release.Namespace "").items }}
{{- if eq (dig "metadata" "generateName" "" .) (print $name "-") }}
{{- range .status.containerStatuses }}{{ if .started }}{{ $runs = true }}{{ end }}{{ end }}
{{- end }}
{{- end }}
{{- end }}
{{- $previous := dig "metadata" "annotations" "acached/settings" "" $standby }}
{{- if and $runs $previous (not .Values.standby.upgrade) }}{{ $previous }}
{{- else }}{{ include "acached.driverSettings" . }}
{{- end }}
{{- end }}

{{/*
`helm upgrade --reuse-values` lacks the values that are newer than the installed
chart, so the next three templates repeat their defaults.
*/}}
{{- define "acached.guard" -}}
{{- $guard := .Values.guard | default dict }}
{{- dict "enabled" (dig "enabled" true $guard) "timeoutSeconds" (dig "timeoutSeconds" 3600 $guard) | toJson }}
{{- end }}

{{- define "acached.helperResources" -}}
{{ .Values.hooks.resources | default (dict "requests" (dict "cpu" "0" "memory" "0") "limits" (.Values.setup.resources.limits | default dict)) | toJson }}
{{- end }}

{{/* Empty if the zone does not come from the node. */}}
{{- define "acached.zoneLabel" -}}
{{- if not (hasKey (include "acached.config" (list . "worker") | fromYaml) "worker.zone") }}
{{- dig "zoneLabel" "topology.kubernetes.io/zone" .Values.worker }}
{{- end }}
{{- end }}

{{/* Empty unless a new worker pod starts beside the old one. */}}
{{- define "acached.surges" -}}
{{- /* `--reuse-values` brings the default of release 0.3.0, which had no maxUnavailable. */}}
{{- $isOldDefault := and (not .Values.worker.maxUnavailable) (eq (toString .Values.worker.maxSurge) "10%") }}
{{- if and .Values.worker.maxSurge (not $isOldDefault) (not .Values.hostNetwork) }}true{{ end }}
{{- end }}

{{/*
Only a system class keeps the kubelet from evicting a pod.  But such a class always
preempts, which a second worker pod on a full node must not.  Takes (list ROOT COMPONENT).
*/}}
{{- define "acached.priorityClass" -}}
{{- $root := first . }}{{ $default := $root.Values.csi.priorityClassName | default "" }}
{{- if and $default (eq (last .) "worker") (include "acached.surges" $root) }}
{{- $default = print "surge." (include "acached.id" $root) }}
{{- end }}
{{- (get $root.Values (last .)).priorityClassName | default $default }}
{{- end }}

{{/* The values of a component with its priority class, as JSON.  Takes (list ROOT COMPONENT). */}}
{{- define "acached.scheduling" -}}
{{ set (get (first .).Values (last .) | deepCopy) "priorityClassName" (include "acached.priorityClass" .) | toJson }}
{{- end }}

{{/* Takes values with hostNetwork. */}}
{{- define "acached.network" -}}
{{- if .hostNetwork -}}
hostNetwork: true
dnsPolicy: ClusterFirstWithHostNet
{{- end }}
{{- end }}

{{/* Takes (list VALUES COMPONENT), where VALUES has hostNetwork. */}}
{{- define "acached.metricsPort" -}}
{{- if (first .).hostNetwork }}{{ get (dict "worker" 7102 "csi" 7103 "standby" 7104) (last .) }}
{{- else }}7100
{{- end }}
{{- end }}
