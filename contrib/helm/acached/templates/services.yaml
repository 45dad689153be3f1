{{- $full := include "acached.fullName" . }}
{{- $loopback := include "acached.loopbackGateways" . | fromJsonArray }}
{{- /* `lookup` finds nothing in `helm template`, so any service may be in use then. */}}
{{- $isBlind := and .Release.IsUpgrade (not (lookup "v1" "Service" .Release.Namespace (print $full "-masters"))) }}
{{- $services := list }}{{ $values := list }}
{{- range $loopback }}
{{- $gateway := get $.Values.gateways . }}
{{- $old := lookup "v1" "Service" $.Release.Namespace (print $full "-" .) }}
{{- $wasOpen := and $old (not (dig "metadata" "annotations" "acached/loopback-only" "" $old)) }}
{{- if and (kindIs "invalid" $gateway.plainHttp) (or $isBlind $wasOpen (ne $gateway.service.type "ClusterIP")) }}
{{- $services = append $services (print $full "-" .) }}
{{- $values = append $values (printf "gateways.%s.plainHttp" .) }}
{{- end }}
{{- end }}
{{- if $values }}
{{- fail (printf "%s: clients would be cut off from %s, because without HTTPS their secret keys would cross the network unencrypted; set gateways.tlsSecret, or set plainHttp to true if you trust the network, or to false if `kubectl port-forward` is enough" (join ", " $values) (join " and " $services)) }}
{{- end }}
{{- range list "masters" "master" }}
---
apiVersion: v1
kind: Service
metadata:
  {{- include "acached.metadata" (list $ . "master") | nindent 2 }}
spec:
  {{- if eq . "masters" }}
  clusterIP: None
  {{- end }}
  # The masters have to find each other to become ready.
  publishNotReadyAddresses: true
  selector:
    {{- include "acached.selector" (list $ "master") | nindent 4 }}
  ports:
    - {name: rpc, port: 7000, targetPort: rpc}
{{- end }}
{{- range $name := list "s3" "webhdfs" "web" }}
{{- with get $.Values.gateways $name }}
{{- if .enabled }}
---
apiVersion: v1
kind: Service
metadata:
  {{- include "acached.metadata" (list $ $name "gateway") | nindent 2 }}
  {{- $marks := has $name $loopback | ternary (dict "acached/loopback-only" "true") dict }}
  {{- with merge $marks (.service.annotations | default dict) }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  type: {{ .service.type }}
  selector:
    {{- include "acached.selector" (list $ "master") | nindent 4 }}
  ports:
    - name: {{ $.Values.gateways.tlsSecret | empty | ternary "http" "https" }}
      port: {{ .service.port }}
      targetPort: {{ $name }}
{{- end }}
{{- end }}
{{- end }}
{{- if .Values.gateways.s3.onWorkers }}
---
apiVersion: v1
kind: Service
metadata:
  {{- include "acached.metadata" (list . "s3-local" "gateway") | nindent 2 }}
spec:
  internalTrafficPolicy: Local
  selector:
    {{- include "acached.selector" (list . "worker") | nindent 4 }}
  ports:
    - name: {{ .Values.gateways.tlsSecret | empty | ternary "http" "https" }}
      port: {{ .Values.gateways.s3.service.port }}
      targetPort: s3
{{- end }}
