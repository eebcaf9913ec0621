{{/* The parts that several pods and claims share. */}}

{{- define "flotilla.tag" -}}
{{ include "flotilla.text" .Values.image.tag | default .Chart.AppVersion }}
{{- end }}

{{/* The fields that every pod has. With those of its container, the defaults meet the "restricted" Pod Security level. */}}
{{- define "flotilla.pod" -}}
automountServiceAccountToken: false
enableServiceLinks: false
{{- $defaults := dict "runAsNonRoot" true "fsGroup" 1000 "fsGroupChangePolicy" "OnRootMismatch" "seccompProfile" (dict "type" "RuntimeDefault") }}
{{- with include "flotilla.securityContext" (list .Values "podSecurityContext" $defaults) }}
{{ . }}
{{- end }}
{{- with include "flotilla.names" .Values.image.pullSecrets | fromJsonArray }}
imagePullSecrets:
  {{- range . }}
  - name: {{ quote . }}
  {{- end }}
{{- end }}
{{- with include "flotilla.textMap" (list "nodeSelector" .Values.nodeSelector) }}
{{ . }}
{{- end }}
{{- with .Values.tolerations }}
tolerations: {{- toYaml . | nindent 2 }}
{{- end }}
{{- end }}

{{/* The fields that every container has. Takes the root and the container's resources. */}}
{{- define "flotilla.container" -}}
{{- $root := first . -}}
image: {{ $root.Values.image.repository }}:{{ include "flotilla.tag" $root }}
{{- with $root.Values.image.pullPolicy }}
imagePullPolicy: {{ . }}
{{- end }}
{{- $resources := dict }}
{{- include "flotilla.merge" (list $resources (last .)) }}
resources: {{- toYaml $resources | nindent 2 }}
{{- $defaults := dict "allowPrivilegeEscalation" false "readOnlyRootFilesystem" true "capabilities" (dict "drop" (list "ALL")) }}
{{- with include "flotilla.securityContext" (list $root.Values "containerSecurityContext" $defaults) }}
{{ . }}
{{- end }}
{{- end }}

{{- define "flotilla.clientEnvironment" -}}
env:
  - { name: FLOTILLA_SERVER, value: '{{ include "flotilla.fullname" . }}:7001' }
  - { name: FLOTILLA_CA, value: /etc/flotilla/ca.pem }
  - { name: FLOTILLA_TOKEN_FILE, value: /etc/flotilla/token }
{{- end }}

{{- define "flotilla.claim" -}}
accessModes: [ReadWriteOnce]
{{- with .className }}
storageClassName: {{ quote . }}
{{- end }}
resources:
  requests: { storage: {{ .size }} }
{{- end }}

{{/* Kubernetes would expand $(NAME) in an argument. */}}
{{- define "flotilla.argument" -}}
{{ include "flotilla.text" . | replace "$" "$$" | toJson }}
{{- end }}

{{/* Takes a setting's path and value. */}}
{{- define "flotilla.setting" -}}
{{- $value := last . }}
{{- include "flotilla.argument" (printf "--set=%s=%s" (first .) (kindIs "string" $value | ternary $value (toJson $value))) }}
{{- end }}
