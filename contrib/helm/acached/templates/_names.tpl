{{/* Shortens (list TEXT LENGTH ORIGINAL) to a name that is still unique. */}}
{{- define "acached.shorten" -}}
{{- $text := index . 0 }}{{ $length := index . 1 }}{{ $original := index . 2 }}
{{- if and (le (len $text) $length) (eq $text $original) }}
{{- $text }}
{{- else }}
{{- regexReplaceAll "[.-]+$" (trunc (int (sub $length 7)) $text) "" }}-{{ sha256sum $original | trunc 6 }}
{{- end }}
{{- end }}

{{/* The prefix of namespaced objects.  It leaves room for a StatefulSet's suffixes. */}}
{{- define "acached.fullName" -}}
{{- $name := .Release.Name }}
{{- if not (contains "acached" $name) }}{{ $name = printf "%s-acached" $name }}{{ end }}
{{- $name = .Values.fullnameOverride | default $name }}
{{- include "acached.shorten" (list (regexReplaceAll "^([0-9])" (replace "." "-" $name) "a${1}") 40 $name) }}
{{- end }}

{{/* Identifies the release among all namespaces.  It is part of socket paths, so it is short. */}}
{{- define "acached.id" -}}
{{- $id := include "acached.fullName" . }}
{{- if ne .Release.Namespace "default" }}{{ $id = printf "%s.%s" $id .Release.Namespace }}{{ end }}
{{- include "acached.shorten" (list $id 24 $id) }}
{{- end }}

{{- define "acached.driverName" -}}
{{ .Values.csi.driverName | default (include "acached.id" .) }}
{{- end }}

{{- define "acached.hostPath" -}}
{{ clean .Values.hostPath }}/{{ include "acached.id" . }}
{{- end }}

{{- define "acached.keySecret" -}}
{{ .Values.clusterKey.existingSecret | default (printf "%s-key" (include "acached.fullName" .)) }}
{{- end }}

{{- define "acached.image" -}}
{{- with .Values.image }}
{{- if .digest }}{{ .repository }}@{{ .digest }}
{{- else }}{{ .repository }}:{{ toJson .tag | trimAll "\"" | default $.Chart.AppVersion }}
{{- end }}
{{- end }}
{{- end }}

{{- define "acached.anyAddress" -}}
{{ ternary "[::]" "0.0.0.0" .Values.ipv6 }}
{{- end }}

{{- define "acached.mastersDomain" -}}
{{ include "acached.fullName" . }}-masters.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end }}

{{/* The service comes last.  It leads to a master while DNS has old addresses of the pods. */}}
{{- define "acached.masterAddresses" -}}
{{- $name := include "acached.fullName" . }}
{{- range until (int .Values.master.replicas) }}{{ $name }}-master-{{ . }}.{{ include "acached.mastersDomain" $ }}:7000, {{ end }}
{{- $name }}-master.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}:7000
{{- end }}

{{/* Takes (list ROOT COMPONENT). */}}
{{- define "acached.selector" -}}
app.kubernetes.io/name: acached
app.kubernetes.io/instance: {{ (first .).Release.Name | quote }}
{{- with last . }}
app.kubernetes.io/component: {{ . }}
{{- end }}
{{- end }}

{{/* Takes (list ROOT COMPONENT). */}}
{{- define "acached.labels" -}}
{{- $root := first . -}}
{{ include "acached.selector" . }}
app.kubernetes.io/version: {{ $root.Chart.AppVersion | quote }}
app.kubernetes.io/managed-by: {{ $root.Release.Service | quote }}
{{- end }}

{{/* The metadata of the object FULL-SUFFIX.  Takes (list ROOT SUFFIX COMPONENT). */}}
{{- define "acached.metadata" -}}
{{- $root := first . -}}
name: {{ include "acached.fullName" $root }}-{{ index . 1 }}
namespace: {{ $root.Release.Namespace | quote }}
labels:
  {{- include "acached.labels" (list $root (last .)) | nindent 2 }}
{{- end }}
