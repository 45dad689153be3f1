{{- $name := include "acached.fullName" . }}
{{- $master := .Values.master }}
{{- $gateways := .Values.gateways }}
{{- $any := include "acached.anyAddress" . }}
{{- $nodes := include "acached.journalNodes" . | fromJsonArray }}
{{- $class := $master.persistence.storageClass }}
{{- if and $master.persistence.nodes $class }}
{{- fail "master.persistence.nodes: cannot be combined with master.persistence.storageClass; remove one of them" }}
{{- end }}
{{- if $nodes }}{{ $class = "-" }}{{ end }}
{{- $selector := include "acached.selector" (list . "master") | fromYaml }}
{{- $spread := list }}
{{- range $key, $weight := dict "kubernetes.io/hostname" 100 "topology.kubernetes.io/zone" 50 }}
{{- $spread = append $spread (dict "weight" $weight "podAffinityTerm" (dict "topologyKey" $key "labelSelector" (dict "matchLabels" $selector))) }}
{{- end }}
{{- $scheduling := include "acached.scheduling" (list . "master") | fromJson }}
{{- if $nodes }}
{{- /* The journal would vanish with the node. */}}
{{- $_ := merge $scheduling (dict "podAnnotations" (dict "cluster-autoscaler.kubernetes.io/safe-to-evict" "false" "karpenter.sh/do-not-disrupt" "true")) }}
{{- end }}
{{- if not (hasKey $master.affinity "podAntiAffinity") }}
{{- $_ := set $scheduling.affinity "podAntiAffinity" (dict "preferredDuringSchedulingIgnoredDuringExecution" $spread) }}
{{- end }}
{{- $hasGateways := or $gateways.s3.enabled $gateways.webhdfs.enabled $gateways.web.enabled }}
{{- $loopback := include "acached.loopbackGateways" . | fromJsonArray }}
{{- $plain := list }}
{{- range list "webhdfs" "web" }}
{{- if and (get $gateways .).enabled (not (has . $loopback)) }}{{ $plain = append $plain (print "api." .) }}{{ end }}
{{- end }}
{{- $journal := dict "name" "journal" "mountPath" "/var/lib/acached" }}

{{- define "acached.advertise" -}}
$(POD_NAME).{{ include "acached.mastersDomain" . }},$(POD_IP)
{{- end }}

{{- define "acached.masterEnv" -}}
{{ include "acached.hostNameEnv" . }}
- name: POD_NAME
  valueFrom: {fieldRef: {fieldPath: metadata.name}}
- name: POD_IP
  valueFrom: {fieldRef: {fieldPath: status.podIP}}
{{- end }}

{{- define "acached.masterMounts" -}}
- {name: journal, mountPath: /var/lib/acached}
- {name: config, mountPath: /etc/acached, readOnly: true}
{{- include "acached.storageMounts" . }}
{{- end }}

{{- define "acached.setupContainer" -}}
{{ include "acached.container" . }}
env:
  {{- include "acached.masterEnv" . | nindent 2 }}
  - name: POD_UID
    valueFrom: {fieldRef: {fieldPath: metadata.uid}}
  - {name: NAMESPACE, value: {{ quote .Release.Namespace }}}
  - {name: RELEASE, value: {{ quote .Release.Name }}}
  - {name: FULL_NAME, value: {{ include "acached.fullName" . | quote }}}
  - {name: MASTERS, value: {{ quote .Values.master.replicas }}}
  - {name: MASTERS_DOMAIN, value: {{ include "acached.mastersDomain" . | quote }}}
  - {name: ADVERTISE, value: {{ include "acached.advertise" . | quote }}}
  - {name: GUARDS, value: {{ (include "acached.guard" . | fromJson).enabled | quote }}}
  - {name: DRIVER_PORT, value: {{ include "acached.metricsPort" (list .Values "csi") | quote }}}
  - {name: KEY_SECRET, value: {{ include "acached.keySecret" . | quote }}}
  - {name: CREATE_KEY, value: {{ empty .Values.clusterKey.existingSecret | quote }}}
  {{- include "acached.storageEnv" . | trim | nindent 2 }}
volumeMounts:
  - {name: run, mountPath: /run/acached}
  - {name: setup, mountPath: /run/acached-setup}
  {{- include "acached.apiMount" . | nindent 2 }}
  {{- include "acached.masterMounts" . | nindent 2 }}
{{- end }}

{{- with lookup "apps/v1" "StatefulSet" .Release.Namespace (print $name "-master") }}
{{- $was := get (.metadata.annotations | default dict) "acached/persistence" }}
{{- if and $was (ne $was (toJson (list $class $master.persistence.size))) }}
{{- fail (printf "master.persistence: Kubernetes cannot change the claims of a StatefulSet, whose class and size are %s. To grow them, edit the claims, and run `kubectl -n %s delete statefulset %s-master --cascade=orphan` before this upgrade" $was $.Release.Namespace $name) }}
{{- end }}
{{- end }}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  {{- include "acached.metadata" (list . "master" "master") | nindent 2 }}
  annotations:
    acached/persistence: {{ list $class $master.persistence.size | toJson | quote }}
spec:
  replicas: {{ $master.replicas }}
  serviceName: {{ $name }}-masters
  # No master is ready before a majority runs.
  podManagementPolicy: Parallel
  selector:
    matchLabels: {{ toJson $selector }}
  template:
    metadata:
      {{- $annotations := dict "acached/config" (include "acached.config" (list . "master") | sha256sum) "kubectl.kubernetes.io/default-container" "master" }}
      {{- include "acached.podMetadata" (list . "master" $scheduling $annotations) | nindent 6 }}
    spec:
      {{- include "acached.podSpec" (list . $scheduling) | nindent 6 }}
      {{- include "acached.nonRootPod" . | nindent 6 }}
      {{- include "acached.network" .Values | nindent 6 }}
      serviceAccountName: {{ $name }}-master
      terminationGracePeriodSeconds: 60
      initContainers:
        {{- if $nodes }}
        {{- include "acached.chownContainer" (list . (list $journal) $master.resources) | nindent 8 }}
        {{- end }}
        - name: init
          command: [acached-setup, init]
          {{- include "acached.setupContainer" . | nindent 10 }}
          resources: {{ toJson $master.resources }}
      containers:
        - name: master
          {{- include "acached.container" . | nindent 10 }}
          args:
            - --role=master
            - --set=master.advertise={{ include "acached.advertise" . }}
            - --set=master.http={{ $any }}:7100
            {{- if $hasGateways }}
            - --set=api.http={{ $any }}:7101
            {{- end }}
            {{- if $gateways.s3.enabled }}
            - --set=api.s3={{ $any }}:9000
            {{- end }}
            {{- if $gateways.webhdfs.enabled }}
            - --set=api.webhdfs={{ has "webhdfs" $loopback | ternary "127.0.0.1" $any }}:9870
            - --set=api.webhdfs-auth={{ $gateways.webhdfs.auth }}
            - --set=api.webhdfs-redirect=off
            {{- end }}
            {{- if $gateways.web.enabled }}
            - --set=api.web={{ has "web" $loopback | ternary "127.0.0.1" $any }}:19999
            {{- end }}
            {{- if $gateways.tlsSecret }}
            - --set=http.cert-file=/etc/acached-https/tls.crt
            - --set=http.key-file=/etc/acached-https/tls.key
            - --set=http.plain=master.http,api.http
            {{- else if $plain }}
            - --set=http.plain={{ join "," $plain }}
            {{- end }}
          env:
            {{- include "acached.masterEnv" . | nindent 12 }}
            {{- include "acached.storageEnv" . | trim | nindent 12 }}
          ports:
            - {name: rpc, containerPort: 7000}
            - {name: metrics, containerPort: 7100}
            {{- if $hasGateways }}
            - {name: api-metrics, containerPort: 7101}
            {{- end }}
            {{- range $gateway, $port := dict "s3" 9000 "webhdfs" 9870 "web" 19999 }}
            {{- if (get $gateways $gateway).enabled }}
            - {name: {{ $gateway }}, containerPort: {{ $port }}}
            {{- end }}
            {{- end }}
          {{- include "acached.probes" . | nindent 10 }}
          lifecycle:
            # A master that leaves the quorum has to vote until it has left.
            preStop:
              exec:
                command: [timeout, "25", sh, -c, "until [ -e /run/acached/may-stop ]; do sleep 0.1; done"]
          resources: {{ toJson $master.resources }}
          volumeMounts:
            # Read-only, since a key that is added here would vanish with the pod.
            - {name: run, mountPath: /run/acached, readOnly: true}
            {{- include "acached.masterMounts" . | nindent 12 }}
            {{- if $gateways.tlsSecret }}
            - {name: https, mountPath: /etc/acached-https, readOnly: true}
            {{- end }}
        - name: setup
          command: [acached-setup, run]
          {{- include "acached.setupContainer" . | nindent 10 }}
          lifecycle:
            preStop:
              exec: {command: [acached-setup, leave]}
          resources: {{ toJson .Values.setup.resources }}
      volumes:
        # A copy of the cluster key.
        - {name: run, emptyDir: {medium: Memory}}
        - {name: setup, emptyDir: {medium: Memory}}
        {{- include "acached.configVolume" (list . "master") | nindent 8 }}
        {{- include "acached.apiVolume" . | nindent 8 }}
        {{- with $gateways.tlsSecret }}
        - {name: https, secret: {secretName: {{ quote . }}, defaultMode: 288}}
        {{- end }}
        {{- include "acached.storageVolumes" . | trim | nindent 8 }}
  volumeClaimTemplates:
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata:
        name: journal
      spec:
        accessModes: [ReadWriteOnce]
        {{- with $class }}
        storageClassName: {{ eq . "-" | ternary "" . | quote }}
        {{- end }}
        resources:
          requests: {storage: {{ quote $master.persistence.size }}}
{{- if $nodes }}
{{- range until (int $master.replicas) }}
{{- $node := index $nodes (mod . (len $nodes)) }}
{{- $volume := printf "%s.journal.%d" (include "acached.id" $) . }}
{{- if eq (dig "status" "phase" "" (lookup "v1" "PersistentVolume" "" $volume)) "Released" }}
{{- fail (printf "master.persistence: the claim of the journal volume %s was deleted. To use that journal again, run `kubectl patch pv %s --type=json -p '[{\"op\": \"remove\", \"path\": \"/spec/claimRef/uid\"}]'`" $volume $volume) }}
{{- end }}
---
apiVersion: v1
kind: PersistentVolume
metadata:
  name: {{ $volume }}
  labels:
    {{- include "acached.labels" (list $ "master") | nindent 4 }}
  annotations:
    acached/node: {{ quote $node }}
    helm.sh/resource-policy: keep
    argocd.argoproj.io/sync-options: Prune=false,Delete=false
    kustomize.toolkit.fluxcd.io/prune: disabled
spec:
  accessModes: [ReadWriteOnce]
  capacity: {storage: {{ quote $master.persistence.size }}}
  persistentVolumeReclaimPolicy: Retain
  claimRef: {namespace: {{ quote $.Release.Namespace }}, name: journal-{{ $name }}-master-{{ . }}}
  hostPath:
    path: {{ printf "%s/master-%d" (include "acached.hostPath" $) . | quote }}
    type: DirectoryOrCreate
  nodeAffinity:
    required:
      nodeSelectorTerms:
        - matchExpressions:
            - {key: kubernetes.io/hostname, operator: In, values: [{{ quote $node }}]}
{{- end }}
{{- end }}
---
# With one master, this lets its node be drained; jobs pause meanwhile.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  {{- include "acached.metadata" (list . "master" "master") | nindent 2 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {{ toJson $selector }}
