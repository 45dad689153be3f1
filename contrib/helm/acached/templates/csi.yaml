{{- $name := include "acached.fullName" . }}
{{- $csi := .Values.csi }}
{{- $state := include "acached.hostPath" . }}
{{- $kubelet := clean $csi.kubeletDir }}
{{- $plugin := printf "%s/plugins/%s" $kubelet (include "acached.driverName" .) }}
apiVersion: storage.k8s.io/v1
kind: CSIDriver
metadata:
  name: {{ include "acached.driverName" . | quote }}
  labels:
    {{- include "acached.labels" (list . "csi") | nindent 4 }}
spec:
  attachRequired: false
  podInfoOnMount: true
  fsGroupPolicy: File
  volumeLifecycleModes: [Persistent, Ephemeral]
{{- range $component := list "csi" "standby" }}
{{- $isDriver := eq $component "csi" }}
{{- $settings := include (ternary "acached.driverSettings" "acached.standbySettings" $isDriver) $ }}
{{- $pod := merge (pick $csi "nodeSelector" "tolerations" "affinity") (fromJson $settings) }}
{{- if $pod.tolerateKarpenter }}{{ include "acached.tolerateKarpenter" $pod }}{{ end }}
{{- $port := include "acached.metricsPort" (list $pod $component) }}
{{- $annotations := dict }}
{{- if $isDriver }}
{{- $_ := set $annotations "acached/config" (include "acached.config" (list $ "csi") | sha256sum) }}
{{- end }}
---
apiVersion: apps/v1
kind: DaemonSet
metadata:
  {{- include "acached.metadata" (list $ $component $component) | nindent 2 }}
  {{- if not $isDriver }}
  annotations:
    acached/settings: {{ quote $settings }}
  {{- end }}
spec:
  updateStrategy:
    {{- if $isDriver }}
    type: RollingUpdate
    rollingUpdate: {maxUnavailable: {{ toJson $csi.maxUnavailable }}}
    {{- else }}
    # Mountpoints break if the driver and the standby are replaced at once.
    type: OnDelete
    {{- end }}
  selector:
    matchLabels:
      {{- include "acached.selector" (list $ $component) | nindent 6 }}
  template:
    metadata:
      {{- include "acached.podMetadata" (list $ $component $pod $annotations) | nindent 6 }}
    spec:
      {{- include "acached.podSpec" (list $ $pod) | nindent 6 }}
      {{- include "acached.network" $pod | nindent 6 }}
      {{- if $isDriver }}
      serviceAccountName: {{ $name }}-csi
      # Kubernetes fills in this alias, and would keep it in a rollback to 0.3.0.
      serviceAccount: {{ $name }}-csi
      {{- end }}
      hostPID: true
      # Each of the two waits until the other one holds the mountpoints.
      terminationGracePeriodSeconds: {{ ternary 60 300 $isDriver }}
      containers:
        - name: {{ $component }}
          image: {{ quote $pod.image }}
          imagePullPolicy: {{ $pod.pullPolicy }}
          terminationMessagePolicy: FallbackToLogsOnError
          securityContext: {privileged: true, runAsUser: 0, runAsGroup: 0, readOnlyRootFilesystem: true}
          args:
            {{- if $isDriver }}
            - --role=csi
            - {{ printf "--set=csi.socket=%s/csi.sock" $plugin | quote }}
            - {{ printf "--set=csi.registration-dir=%s/plugins_registry" $kubelet | quote }}
            {{- else }}
            - --role=csi-standby
            {{- end }}
            {{- if $pod.hostNetwork }}
            - --set=csi.http={{ include "acached.anyAddress" $ }}:{{ $port }}
            {{- end }}
          env:
            {{- include "acached.hostNameEnv" $ | nindent 12 }}
            {{- if $isDriver }}
            - {name: VOLUME_FAULT_PROGRAM, value: /usr/bin/acached-node}
            {{- end }}
          ports:
            - {name: metrics, containerPort: {{ $port }}}
          {{- include "acached.probes" $ | nindent 10 }}
          resources: {{ toJson $pod.resources }}
          volumeMounts:
            - {name: config, mountPath: /etc/acached, readOnly: true}
            - {name: state, mountPath: {{ quote $state }}, mountPropagation: Bidirectional}
            - {name: fuse, mountPath: /dev/fuse}
            - {name: read-ahead, mountPath: /sys/devices/virtual/bdi}
            {{- if $isDriver }}
            - {name: pods, mountPath: {{ print $kubelet "/pods" | quote }}, mountPropagation: Bidirectional}
            - {name: pod-logs, mountPath: /var/log/pods, readOnly: true}
            {{- include "acached.apiMount" $ | nindent 12 }}
            - {name: plugin, mountPath: {{ quote $plugin }}}
            - {name: registry, mountPath: {{ print $kubelet "/plugins_registry" | quote }}}
            {{- end }}
      volumes:
        {{- include "acached.configVolume" (list $ "csi") | nindent 8 }}
        - {name: state, hostPath: {path: {{ quote $state }}, type: DirectoryOrCreate}}
        - {name: fuse, hostPath: {path: /dev/fuse, type: CharDevice}}
        - {name: read-ahead, hostPath: {path: /sys/devices/virtual/bdi, type: Directory}}
        {{- if $isDriver }}
        - {name: pods, hostPath: {path: {{ print $kubelet "/pods" | quote }}, type: Directory}}
        - {name: pod-logs, hostPath: {path: /var/log/pods, type: DirectoryOrCreate}}
        {{- include "acached.apiVolume" $ | nindent 8 }}
        - {name: plugin, hostPath: {path: {{ quote $plugin }}, type: DirectoryOrCreate}}
        - {name: registry, hostPath: {path: {{ print $kubelet "/plugins_registry" | quote }}, type: Directory}}
        {{- end }}
{{- end }}
