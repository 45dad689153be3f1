{{- $name := include "acached.fullName" . }}
{{- $worker := include "acached.scheduling" (list . "worker") | fromJson }}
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
{{- /* One init container does both jobs, since each delays a restart by a second. */}}
{{- $init := include "acached.chownContainer" (list . $mounts $worker.resources) | fromYamlArray | first }}
{{- $zoneLabel := include "acached.zoneLabel" . }}
{{- if $zoneLabel }}
{{- $script := `{ cat /etc/acached/acached.conf; acached-node zone "$0" || true; } >/run/config/acached.conf; exec "$@"` }}
{{- $_ := set $init "command" (concat (list "sh" "-ec" $script $zoneLabel) $init.command) }}
{{- $_ := set $init "env" (include "acached.hostNameEnv" . | fromYamlArray) }}
{{- $_ := set $init "volumeMounts" (concat $mounts (include "acached.apiMount" . | fromYamlArray) (list (dict "name" "config" "mountPath" "/etc/acached") (dict "name" "node-config" "mountPath" "/run/config"))) }}
{{- end }}
{{- /* While a guard holds the node, the worker has to keep running. */}}
{{- $hasGuard := (include "acached.guard" . | fromJson).enabled }}
{{- if $hasGuard }}{{ include "acached.tolerateKarpenter" $worker }}{{ end }}
{{- $_ := merge $worker (dict "podAnnotations" (dict "cluster-autoscaler.kubernetes.io/enable-ds-eviction" (not $hasGuard | toString))) }}
{{- $hasGateway := .Values.gateways.s3.onWorkers }}
{{- $https := and $hasGateway .Values.gateways.tlsSecret }}
{{- $spillSeconds := 3600 }}
{{- $stopSeconds := add $worker.stopTimeoutSeconds 30 }}
{{- $probes := include "acached.probes" . | fromYaml }}
{{- range list "startupProbe" "livenessProbe" }}{{ $_ := set (get $probes .) "terminationGracePeriodSeconds" $stopSeconds }}{{ end }}
apiVersion: apps/v1
kind: DaemonSet
metadata:
  {{- include "acached.metadata" (list . "worker" "worker") | nindent 2 }}
spec:
  updateStrategy:
    type: RollingUpdate
    {{- if include "acached.surges" . }}
    rollingUpdate: {maxSurge: {{ toJson $worker.maxSurge }}, maxUnavailable: 0}
    {{- else }}
    rollingUpdate: {maxSurge: 0, maxUnavailable: {{ $worker.maxUnavailable | default "10%" | toJson }}}
    {{- end }}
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
      {{- include "acached.network" .Values | nindent 6 }}
      serviceAccountName: {{ $name }}-worker
      terminationGracePeriodSeconds: {{ add $spillSeconds $stopSeconds }}
      initContainers:
        {{- list $init | toYaml | nindent 8 }}
      containers:
        - name: worker
          {{- include "acached.container" . | nindent 10 }}
          args:
            - --role=worker
            - --takeover
            - --stay
            - --set=worker.advertise=$(POD_IP)
            {{- if $hasGateway }}
            {{- /* With hostNetwork, a master may have the ports 9000 and 7101. */}}
            - --set=api.s3={{ include "acached.anyAddress" . }}:9001
            - --set=api.http={{ include "acached.anyAddress" . }}:{{ ternary 7105 7101 .Values.hostNetwork }}
            {{- end }}
            {{- if $https }}
            - --set=http.cert-file=/etc/acached-https/tls.crt
            - --set=http.key-file=/etc/acached-https/tls.key
            - --set=http.plain=worker.http,api.http
            {{- end }}
          env:
            {{- include "acached.hostNameEnv" . | nindent 12 }}
            - name: POD_IP
              valueFrom: {fieldRef: {fieldPath: status.podIP}}
            {{- include "acached.storageEnv" . | trim | nindent 12 }}
          ports:
            - {name: rpc, containerPort: 7001}
            - {name: metrics, containerPort: {{ include "acached.metricsPort" (list .Values "worker") }}}
            {{- if $hasGateway }}
            - {name: s3, containerPort: 9001}
            - {name: api-metrics, containerPort: {{ ternary 7105 7101 .Values.hostNetwork }}}
            {{- end }}
          {{- toYaml $probes | nindent 10 }}
          lifecycle:
            # A file that spills to its storage survives neither a restart nor a move.
            preStop:
              exec:
                command:
                  - timeout
                  - {{ quote $spillSeconds }}
                  - sh
                  - -c
                  - 'inode=$(stat -c %i "$0") || exit 0; while grep -q "OFDLCK.*:$inode " /proc/locks; do sleep 1; done'
                  - {{ print $state "/worker/spill-lock" | quote }}
          resources: {{ toJson $worker.resources }}
          volumeMounts:
            {{- toYaml $mounts | nindent 12 }}
            - {name: {{ empty $zoneLabel | ternary "config" "node-config" }}, mountPath: /etc/acached, readOnly: true}
            - {name: token, mountPath: /etc/acached-token, readOnly: true}
            {{- if $https }}
            - {name: https, mountPath: /etc/acached-https, readOnly: true}
            {{- end }}
            {{- include "acached.storageMounts" . | trim | nindent 12 }}
      volumes:
        - {name: state, hostPath: {path: {{ quote $state }}, type: DirectoryOrCreate}}
        {{- range $index, $disk := $worker.disks }}
        - {name: disk-{{ $index }}, hostPath: {path: {{ clean .path | quote }}, type: Directory}}
        {{- end }}
        {{- include "acached.configVolume" (list . "worker") | nindent 8 }}
        {{- if $zoneLabel }}
        - {name: node-config, emptyDir: {medium: Memory}}
        {{- include "acached.apiVolume" . | nindent 8 }}
        {{- end }}
        - {name: token, secret: {secretName: {{ $name }}-{{ if $hasGateway }}gateway{{ else }}worker{{ end }}, defaultMode: 288}}
        {{- if $https }}
        - {name: https, secret: {secretName: {{ quote $https }}, defaultMode: 288}}
        {{- end }}
        {{- include "acached.storageVolumes" . | trim | nindent 8 }}
