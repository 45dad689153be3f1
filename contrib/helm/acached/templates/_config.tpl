{{/*
Copies a map with dotted or nested keys into a flat one, so that `--set a.b=c`
needs no escapes.  Takes (list TO PREFIX FROM).
*/}}
{{- define "acached.flatten" -}}
{{- $to := first . }}{{ $prefix := index . 1 }}
{{- range $key, $value := last . }}
{{- if kindIs "map" $value }}
{{- include "acached.flatten" (list $to (printf "%s%s." $prefix $key) $value) }}
{{- else if not (kindIs "invalid" $value) }}
{{- $_ := set $to (print $prefix $key) $value }}
{{- end }}
{{- end }}
{{- end }}

{{/* Adds the user's configuration keys to a map.  Takes (list ROOT TO PATH FROM). */}}
{{- define "acached.userConfig" -}}
{{- $to := index . 1 }}{{ $path := index . 2 }}{{ $flat := dict }}
{{- $keys := (first .).Files.Get "files/config-keys.yaml" | fromYaml }}
{{- include "acached.flatten" (list $flat "" (last .)) }}
{{- range $key, $value := $flat }}
{{- if hasKey $keys.chart $key }}
{{- fail (printf "%s.%s: the chart sets this key; %s" $path $key (get $keys.chart $key | default "remove it")) }}
{{- else if not (hasKey $keys.user $key) }}
{{- fail (printf "%s.%s: unknown configuration key; `acached admin config --explain` lists all keys" $path $key) }}
{{- end }}
{{- /* YAML reads on and off as booleans. */}}
{{- if kindIs "bool" $value }}{{ $value = ternary "on" "off" $value }}
{{- else if not (kindIs "string" $value) }}{{ $value = toJson $value }}
{{- end }}
{{- $choices := get $keys.user $key }}
{{- if and $choices (not (has $value $choices)) }}
{{- fail (printf "%s.%s: %q is not valid; expected one of %s" $path $key $value (join ", " $choices)) }}
{{- end }}
{{- $_ := set $to $key $value }}
{{- end }}
{{- end }}

{{/* The file acached.conf.  Takes (list ROOT ROLE), where ROLE is master, worker or csi. */}}
{{- define "acached.config" -}}
{{- $root := first . }}{{ $role := last . }}{{ $values := $root.Values }}
{{- $config := dict "master.addresses" (include "acached.masterAddresses" $root) }}
{{- include "acached.userConfig" (list $root $config "config" $values.config) }}
{{- include "acached.userConfig" (list $root $config (print $role ".config") (get $values $role).config) }}
{{- /* A standby of an older release reads this file too, and refuses unknown keys and values. */}}
{{- range $key := keys $config }}
{{- if and (eq $role "csi") (ne $key "master.addresses") (regexMatch "^(master|worker|replication)\\." $key) }}{{ $_ := unset $config $key }}{{ end }}
{{- end }}
{{- toYaml $config }}
{{- if eq $role "master" }}
state.dir: /var/lib/acached/state
cluster.key-file: /run/acached/cluster.key
master.listen: "{{ include "acached.anyAddress" $root }}:7000"
master.join: {{ include "acached.masterAddresses" $root | quote }}
{{- else if eq $role "worker" }}
state.dir: {{ printf "%s/worker" (include "acached.hostPath" $root) | quote }}
cluster.token-file: /etc/acached-token/token
worker.listen: "{{ include "acached.anyAddress" $root }}:7001"
worker.http: "{{ include "acached.anyAddress" $root }}:{{ include "acached.metricsPort" (list $values "worker") }}"
worker.stop-timeout: {{ int $values.worker.stopTimeoutSeconds }}s
worker.stop-evacuate: "on"
{{- with $values.worker.disks }}
worker.dirs:
{{- range . }}
  - path: {{ printf "/cache%s" (clean .path) | quote }}
    capacity: {{ quote .capacity | replace "i" "" }}
    {{- with .tier }}
    tier: {{ . }}
    {{- end }}
{{- end }}
{{- else }}
worker.capacity: {{ quote $values.worker.capacity | replace "i" "" }}
{{- end }}
{{- else }}
state.dir: {{ include "acached.hostPath" $root | quote }}
csi.driver-name: {{ include "acached.driverName" $root | quote }}
csi.http: "{{ include "acached.anyAddress" $root }}:7100"
{{- end }}
{{- end }}

{{/*
The gateways that listen only on their pods' loopback, as a JSON array.  Their
clients send secret keys, so other pods need HTTPS or the value plainHttp.
*/}}
{{- define "acached.loopbackGateways" -}}
{{- $names := list }}
{{- range list "webhdfs" "web" }}
{{- $gateway := get $.Values.gateways . }}
{{- if and $gateway.enabled (not $.Values.gateways.tlsSecret) (not $gateway.plainHttp) }}{{ $names = append $names . }}{{ end }}
{{- end }}
{{- toJson $names }}
{{- end }}

{{/* All storages with their defaults, as a JSON array.  `value` is the path in the values. */}}
{{- define "acached.storages" -}}
{{- $all := list }}{{ $result := list }}{{ $paths := dict }}
{{- if .Values.storage.uri }}
{{- $all = append $all (set (deepCopy .Values.storage) "value" "storage") }}
{{- else if or .Values.storage.secret (not .Values.storages) }}
{{- fail "storage.uri: a storage is required; add --set storage.uri=s3://BUCKET --set storage.secret=NAME" }}
{{- end }}
{{- range $name, $storage := .Values.storages }}
{{- if $storage }}
{{- $all = append $all (merge (dict "value" (print "storages." $name)) $storage (dict "path" (print "/" $name))) }}
{{- end }}
{{- end }}
{{- range $storage := $all }}
{{- $path := clean .path }}{{ $options := dict }}
{{- if hasKey $paths $path }}
{{- fail (printf "%s.path: %s is also the path of %s; choose another" .value $path (get $paths $path)) }}
{{- end }}
{{- $_ := set $paths $path .value }}
{{- if regexMatch "(?i)^[^/]*//[^/@]*:[^/@]*@|^(abfs|wasb|az:|s?webhdfs|http|webdav).*[?&][^=&]*(sig|signature|token|password|secret|delegation)=" .uri }}
{{- fail (printf "%s.uri: values are not secret; put the password or token into the Secret that %s.secret names" .value .value) }}
{{- end }}
{{- include "acached.flatten" (list $options "" (.options | default dict)) }}
{{- range $key, $value := $options }}
{{- if regexMatch "(?i)(secret|secret.?(access.?)?key|password|private.key|(session|refresh).?token|^azure\\.(key|sas)|^gs\\.credentials)$" $key }}
{{- fail (printf "%s.options.%s: values are not secret; put this option into the Secret that %s.secret names" $storage.value $key $storage.value) }}
{{- end }}
{{- end }}
{{- $writable := and (dig "writable" true .) (not (regexMatch "^(http|webdav)" .uri)) }}
{{- $result = append $result (dict "value" .value "uri" .uri "path" $path "secret" (.secret | default "") "writable" $writable "writeType" (.writeType | default "async_through") "options" $options) }}
{{- end }}
{{- toJson $result }}
{{- end }}

{{/* All claims with their defaults and the names of their objects, as a JSON array. */}}
{{- define "acached.volumes" -}}
{{- $name := include "acached.fullName" . }}{{ $id := include "acached.id" . }}
{{- $all := list }}{{ $taken := dict }}
{{- if .Values.claim.enabled }}
{{- $all = append $all (merge (dict "value" "claim" "secret" (print $name "-volume") "volume" (print $id ".volume")) .Values.claim (dict "name" $name "path" .Values.storage.path)) }}
{{- end }}
{{- range $key, $volume := .Values.volumes }}
{{- if $volume }}
{{- $all = append $all (merge (dict "value" (print "volumes." $key) "secret" (print $name "-volume-" $key) "volume" (print $id ".volume." $key)) $volume (dict "name" $key)) }}
{{- end }}
{{- end }}
{{- range $volume := $all }}
{{- $_ := set . "namespace" (.namespace | default $.Release.Namespace) }}
{{- $_ := set . "path" (clean .path) }}
{{- $_ := set . "readOnly" (.readOnly | default false) }}
{{- range $field := list "name" "tokenSecret" }}
{{- with get $volume $field }}
{{- $object := printf "%s %s/%s" $field $volume.namespace . }}
{{- if hasKey $taken $object }}
{{- fail (printf "%s.%s: %s already uses %s in the namespace %s; choose another" $volume.value $field (get $taken $object) . $volume.namespace) }}
{{- end }}
{{- $_ := set $taken $object $volume.value }}
{{- end }}
{{- end }}
{{- end }}
{{- toJson $all }}
{{- end }}

{{/* The input of acached-setup, as JSON.  A token with `value` is for a volume. */}}
{{- define "acached.setup" -}}
{{- $name := include "acached.fullName" . }}
{{- $tokens := list (dict "name" "helm/worker" "role" "worker" "path" "/" "readOnly" false "secret" (print $name "-worker")) }}
{{- if .Values.gateways.s3.onWorkers }}
{{- $tokens = append $tokens (dict "name" "helm/gateway" "role" "gateway" "path" "/" "readOnly" false "secret" (print $name "-gateway")) }}
{{- end }}
{{- if .Values.hooks.uninstall.enabled }}
{{- $tokens = append $tokens (dict "name" "helm/uninstall" "role" "client" "path" "/" "readOnly" false "secret" (print $name "-hook")) }}
{{- end }}
{{- range include "acached.volumes" . | fromJsonArray }}
{{- $token := dict "name" (print "helm/" .value) "role" "client" "path" .path "readOnly" .readOnly "secret" .secret "value" .value }}
{{- if .tokenSecret }}{{ $_ := set $token "copy" (print .namespace "/" .tokenSecret) }}{{ end }}
{{- $tokens = append $tokens $token }}
{{- end }}
{{- if .Values.storageClass.enabled }}
{{- range $role, $secret := dict "client" "class" "provisioner" "provisioner" }}
{{- $tokens = append $tokens (dict "name" (print "helm/" $secret) "role" $role "path" (clean $.Values.storageClass.path) "readOnly" false "secret" (print $name "-" $secret) "value" "storageClass") }}
{{- end }}
{{- end }}
{{- dict "masters" .Values.master.replicas "storages" (include "acached.storages" . | fromJsonArray) "tokens" $tokens | toPrettyJson }}
{{- end }}

{{/*
The nodes that keep the masters' journals in host paths, as a JSON array; empty if
the journals are on other volumes.  `lookup` finds nothing in `helm template`.
*/}}
{{- define "acached.journalNodes" -}}
{{- $master := .Values.master }}{{ $nodes := $master.persistence.nodes }}
{{- $claim := printf "journal-%s-master-0" (include "acached.fullName" .) }}
{{- $chosen := list }}
{{- range until 5 }}
{{- with lookup "v1" "PersistentVolume" "" (printf "%s.journal.%d" (include "acached.id" $) .) }}
{{- $chosen = append $chosen (index .metadata.annotations "acached/node") }}
{{- end }}
{{- end }}
{{- $choose := not (empty $chosen) }}
{{- if not (or $nodes $chosen $master.persistence.storageClass (lookup "v1" "PersistentVolumeClaim" .Release.Namespace $claim)) }}
{{- $classes := list }}{{ $hasVolumes := false }}
{{- range (lookup "storage.k8s.io/v1" "StorageClass" "" "").items }}
{{- $classes = append $classes .metadata.name }}
{{- range $key, $value := .metadata.annotations }}
{{- if and (hasSuffix "/is-default-class" $key) (eq $value "true") }}{{ $hasVolumes = true }}{{ end }}
{{- end }}
{{- end }}
{{- if not $hasVolumes }}
{{- range (lookup "v1" "PersistentVolume" "" "").items }}
{{- if and (eq .status.phase "Available") (not .spec.storageClassName) (has "ReadWriteOnce" .spec.accessModes) }}{{ $hasVolumes = true }}{{ end }}
{{- end }}
{{- end }}
{{- if and $classes (not $hasVolumes) }}
{{- fail (printf "master.persistence.storageClass: the cluster has no default StorageClass; set this to one of %s, or set master.persistence.nodes" (join ", " $classes)) }}
{{- end }}
{{- $choose = not $hasVolumes }}
{{- end }}
{{- if and $choose (not $nodes) }}
{{- $usable := list }}{{ $tolerated := list }}
{{- range $master.tolerations }}{{ $tolerated = append $tolerated (.key | default "") }}{{ end }}
{{- $all := (lookup "v1" "Node" "" "").items }}
{{- range $node := $all }}
{{- $fits := true }}
{{- range .spec.taints }}
{{- if not (or (eq .effect "PreferNoSchedule") (has .key $tolerated) (has "" $tolerated)) }}{{ $fits = false }}{{ end }}
{{- end }}
{{- range $key, $value := merge (dict "kubernetes.io/os" "linux") $master.nodeSelector }}
{{- if ne (get $node.metadata.labels $key) $value }}{{ $fits = false }}{{ end }}
{{- end }}
{{- if $fits }}{{ $usable = append $usable (get .metadata.labels "kubernetes.io/hostname") }}{{ end }}
{{- end }}
{{- $nodes = $chosen }}
{{- range $usable }}{{ if not (has . $chosen) }}{{ $nodes = append $nodes . }}{{ end }}{{ end }}
{{- if and $all (not $nodes) }}
{{- fail "master.persistence: the cluster has no StorageClass, and no node that the masters may use; set master.persistence.nodes and master.tolerations" }}
{{- end }}
{{- end }}
{{- toJson $nodes }}
{{- end }}
