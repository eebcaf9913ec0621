{{/* The name of the StatefulSet and of the client Service. The other objects add a suffix. */}}
{{- define "flotilla.fullname" -}}
{{ .Release.Name }}
{{- end }}

{{- define "flotilla.image" -}}
image: {{ .Values.image.repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}
{{- with .Values.image.pullPolicy }}
imagePullPolicy: {{ . }}
{{- end }}
{{- end }}

{{/* The fields that every pod has. With those of its container, they meet the "restricted" Pod Security level. */}}
{{- define "flotilla.pod" -}}
automountServiceAccountToken: false
enableServiceLinks: false
securityContext:
  runAsNonRoot: true
  fsGroup: 1000
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: { type: RuntimeDefault }
{{- with .Values.image.pullSecrets }}
imagePullSecrets:
  {{- range . }}
  - name: {{ quote . }}
  {{- end }}
{{- end }}
{{- with .Values.nodeSelector }}
nodeSelector: {{- toYaml . | nindent 2 }}
{{- end }}
{{- with .Values.tolerations }}
tolerations: {{- toYaml . | nindent 2 }}
{{- end }}
{{- end }}

{{- define "flotilla.containerSecurity" -}}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: { drop: [ALL] }
{{- end }}

{{- define "flotilla.clientEnvironment" -}}
env:
  - { name: FLOTILLA_SERVER, value: '{{ .Release.Name }}:7001' }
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
{{ replace "$" "$$" . | toJson }}
{{- end }}

{{/* Takes a setting's path and value. */}}
{{- define "flotilla.setting" -}}
{{- $value := last . }}
{{- include "flotilla.argument" (printf "--set=%s=%s" (first .) (kindIs "string" $value | ternary $value (toJson $value))) }}
{{- end }}
