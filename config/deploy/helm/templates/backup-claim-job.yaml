{{- /*
A WaitForFirstConsumer class binds a claim only when a pod uses it. `helm --wait` and similar tools wait for the claim,
and the first backup may be a day away. So this Job uses the claim at once. It cannot be a hook, because the hooks that
follow the claim run only after the wait.
*/}}
{{- define "flotilla.claimPod" -}}
metadata: {{- include "flotilla.podMetadata" (dict "root" . "component" "backup" "section" .Values.backup) | nindent 2 }}
spec:
  restartPolicy: Never
  {{- with .Values.serviceAccountName }}
  serviceAccountName: {{ quote . }}
  {{- end }}
  {{- include "flotilla.pod" . | nindent 2 }}
  containers:
    - name: bind
      {{- /* With the resources of a backup, the volume is created where a backup can run. */}}
      {{- include "flotilla.container" (list . .Values.backup.resources) | nindent 6 }}
      command: [sh, -c, 'exit 0']
      volumeMounts: [{ name: backups, mountPath: /backups }]
  volumes:
    - { name: backups, persistentVolumeClaim: { claimName: {{ include "flotilla.fullname" . }}-backup } }
{{- end }}

{{- $name := include "flotilla.fullname" . }}
{{- if include "flotilla.isOn" (.Values.backup).enabled }}
{{- $claim := lookup "v1" "PersistentVolumeClaim" .Release.Namespace (print $name "-backup") }}
{{- if ne (dig "status" "phase" "" $claim) "Bound" }}
{{- $pod := include "flotilla.claimPod" . }}
{{- /* The pod of a Job cannot change, so another pod needs another name. */}}
{{- $job := printf "%s-bind-%s" (trunc 49 $name) (sha256sum $pod | trunc 8) }}
apiVersion: batch/v1
kind: Job
metadata: {{- include "flotilla.metadata" (dict "root" . "name" $job "component" "backup") | nindent 2 }}
spec:
  template: {{- $pod | nindent 4 }}
{{- end }}
{{- end }}
