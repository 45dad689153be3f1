apiVersion: v1
kind: ConfigMap
metadata:
  {{- include "acached.metadata" (list . "config" "") | nindent 2 }}
data:
  {{- range list "master" "worker" "csi" }}
  {{ . }}.conf: |
    {{- include "acached.config" (list $ .) | nindent 4 }}
  {{- end }}
---
{{- $setup := include "acached.setup" . }}
apiVersion: v1
kind: ConfigMap
metadata:
  {{- include "acached.metadata" (list . "setup" "master") | nindent 2 }}
data:
  checksum: {{ sha256sum $setup | quote }}
  setup.json: |
    {{- $setup | nindent 4 }}
---
# The leader's setup container fills this in.
apiVersion: v1
kind: ConfigMap
metadata:
  {{- include "acached.metadata" (list . "status" "master") | nindent 2 }}
{{- /* The workers' Secret is missing here: their pods start as soon as it is created. */}}
{{- range (fromJson $setup).tokens }}
{{- if ne .role "worker" }}
---
# The leader's setup container adds the token.
apiVersion: v1
kind: Secret
metadata:
  name: {{ quote .secret }}
  namespace: {{ quote $.Release.Namespace }}
  labels:
    {{- include "acached.labels" (list $ "") | nindent 4 }}
{{- end }}
{{- end }}
