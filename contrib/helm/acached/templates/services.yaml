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
  {{- with .service.annotations }}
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
