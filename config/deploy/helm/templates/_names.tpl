{{/* The names and labels of the objects. */}}

{{/*
The name of the StatefulSet and of the client Service. The other objects add a suffix. Node ids, certificates and volume
claims contain it, so it is never shortened, and its default must not change.
*/}}
{{- define "flotilla.fullname" -}}
{{- $suffix := .Values.nameOverride | default "" }}
{{- .Values.fullnameOverride | default (contains $suffix .Release.Name | ternary .Release.Name (print .Release.Name "-" $suffix)) }}
{{- end }}

{{/* Takes a name and a length. A hash keeps names apart that differ only in the part that is cut off. */}}
{{- define "flotilla.shortened" -}}
{{- $name := first . }}
{{- if gt (len $name) (last .) }}{{ trunc (int (sub (last .) 9)) $name }}-{{ sha256sum $name | trunc 8 }}{{ else }}{{ $name }}{{ end }}
{{- end }}

{{/* The labels that objects and pods share. Takes root and component. Selectors use only app.kubernetes.io/name. */}}
{{- define "flotilla.labels" -}}
{{- $name := include "flotilla.fullname" .root }}
{{- /* Only the nodes have the plain name, or the Services would send requests to the other pods. */ -}}
app.kubernetes.io/name: {{ eq .component "node" | ternary $name (print $name "-" .component) | quote }}
app.kubernetes.io/instance: {{ quote .root.Release.Name }}
app.kubernetes.io/component: {{ .component }}
app.kubernetes.io/version: {{ include "flotilla.tag" .root | splitList "@" | first | trunc 63 | trimAll "_.-" | quote }}
{{- end }}

{{/* An object's metadata. Takes root, name and component, and optionally the maps labels and annotations. */}}
{{- define "flotilla.metadata" -}}
{{- $root := .root }}
{{- $chart := print $root.Chart.Name "-" $root.Chart.Version | replace "+" "_" | trunc 63 | trimAll "_.-" }}
{{- $helm := dict "helm.sh/chart" $chart "app.kubernetes.io/managed-by" $root.Release.Service -}}
name: {{ .name }}
{{ include "flotilla.textMap" (list "labels" (include "flotilla.labels" . | fromYaml) $helm $root.Values.commonLabels .labels) }}
{{- with include "flotilla.textMap" (list "annotations" $root.Values.commonAnnotations .annotations) }}
{{ . }}
{{- end }}
{{- end }}

{{/*
A pod's metadata. Takes root, component and the section of the values with podLabels and podAnnotations, and optionally
the maps labels and annotations. It omits Helm's own labels, so that adopting the plain manifests restarts no pod.
*/}}
{{- define "flotilla.podMetadata" -}}
{{- $root := .root }}
{{- $labels := include "flotilla.labels" . | fromYaml }}
{{- /* A parent chart that has our name selects its pods by these two labels, and must not select ours too. */}}
{{- if and (not $root.Chart.IsRoot) (eq (get $labels "app.kubernetes.io/name") $root.Release.Name) }}
{{- $_ := unset $labels "app.kubernetes.io/instance" }}
{{- end }}
{{- include "flotilla.textMap" (list "labels" $labels .labels $root.Values.commonLabels .section.podLabels) }}
{{- with include "flotilla.textMap" (list "annotations" .annotations $root.Values.commonAnnotations .section.podAnnotations) }}
{{ . }}
{{- end }}
{{- end }}
