{{- $name := include "acached.fullName" . }}
{{- $worker := .Values.worker }}
{{- $state := printf "%s/worker" (include "acached.hostPath" .) }}
{{- /* The driver finds the worker's socket at the path that the worker advertises. */}}
{{- $mounts := list (dict "name" "state" "mountPath" $state) }}
{{- $seen := list }}
{{- range $index, $disk := $worker.disks }}
{{- if has (clean .path) $seen }}
{{- fail (printf "worker.disks[%d].path: %s is listed twice; remove one" $index .path) }}
{{- end }}
{{- $seen = append $seen (clean .path) }}
{{- $mounts = append $mounts (dict "name" (print "disk-" $index) "mountPath" (print "/cache" (clean .path)) "subPath" (include "acached.id" $)) }}
{{- end }}
apiVersion: apps/v1
kind: DaemonSet
metadata:
  {{- include "acached.metadata" (list . "worker" "worker") | nindent 2 }}
spec:
  # The new pod takes over from the old one, so pulling an image causes no pause.
  updateStrategy:
    type: RollingUpdate
    rollingUpdate: {maxSurge: {{ toJson $worker.maxSurge }}, maxUnavailable: 0}
  selector:
    matchLabels:
      {{- include "acached.selector" (list . "worker") | nindent 6 }}
  template:
    metadata:
      {{- $annotations := dict "acached/config" (include "acached.config" (list . "worker") | sha256sum) "kubectl.kubernetes.io/default-container" "worker" }}
      {{- include "acached.podMetadata" (list . "worker" $worker $annotations) | nindent 6 }}
    spec:
      {{- include "acached.podSpec" (list . $worker) | nindent 6 }}
      {{- include "acached.nonRootPod" . | nindent 6 }}
      serviceAccountName: {{ $name }}-worker
      terminationGracePeriodSeconds: {{ add $worker.stopTimeoutSeconds 30 }}
      initContainers:
        {{- include "acached.chownContainer" (list . $mounts $worker.resources) | nindent 8 }}
      containers:
        - name: worker
          {{- include "acached.container" . | nindent 10 }}
          args: [--role=worker, --takeover, --stay, "--set=worker.advertise=$(POD_IP)"]
          env:
            {{- include "acached.hostNameEnv" . | nindent 12 }}
            - name: POD_IP
              valueFrom: {fieldRef: {fieldPath: status.podIP}}
            {{- include "acached.storageEnv" . | trim | nindent 12 }}
          ports:
            - {name: rpc, containerPort: 7001}
            - {name: metrics, containerPort: 7100}
          {{- include "acached.probes" . | nindent 10 }}
          resources: {{ toJson $worker.resources }}
          volumeMounts:
            {{- toYaml $mounts | nindent 12 }}
            - {name: config, mountPath: /etc/acached, readOnly: true}
            - {name: token, mountPath: /etc/acached-token, readOnly: true}
            {{- include "acached.storageMounts" . | trim | nindent 12 }}
      volumes:
        - {name: state, hostPath: {path: {{ quote $state }}, type: DirectoryOrCreate}}
        {{- range $index, $disk := $worker.disks }}
        - {name: disk-{{ $index }}, hostPath: {path: {{ clean .path | quote }}, type: Directory}}
        {{- end }}
        {{- include "acached.configVolume" (list . "worker") | nindent 8 }}
        - {name: token, secret: {secretName: {{ $name }}-worker, defaultMode: 288}}
        {{- include "acached.storageVolumes" . | trim | nindent 8 }}
