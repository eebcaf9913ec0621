{{- $name := include "flotilla.fullname" . }}
{{- if include "flotilla.isOn" (.Values.backup).enabled }}
{{- $storage := .Values.backup.storage }}
{{- $annotations := merge dict ($storage.annotations | default dict) (dict "helm.sh/resource-policy" "keep") }}
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {{- include "flotilla.metadata" (dict "root" . "name" (print $name "-backup") "component" "backup" "labels" $storage.labels "annotations" $annotations) | nindent 2 }}
spec:
  {{- include "flotilla.claim" $storage | nindent 2 }}
---
{{- /* The name of a CronJob may have 52 characters. */}}
{{- $cronJob := print (include "flotilla.shortened" (list $name 45)) "-backup" }}
apiVersion: batch/v1
kind: CronJob
metadata: {{- include "flotilla.metadata" (dict "root" . "name" $cronJob "component" "backup") | nindent 2 }}
spec:
  schedule: {{ quote .Values.backup.schedule }}
  timeZone: Etc/UTC
  concurrencyPolicy: Forbid
  jobTemplate:
    {{- $metadata := include "flotilla.podMetadata" (dict "root" . "component" "backup" "section" .Values.backup) }}
    metadata: {{- $metadata | nindent 6 }}
    spec:
      backoffLimit: 3
      template:
        metadata: {{- $metadata | nindent 10 }}
        spec:
          restartPolicy: Never
          {{- with .Values.serviceAccountName }}
          serviceAccountName: {{ quote . }}
          {{- end }}
          {{- include "flotilla.pod" . | nindent 10 }}
          containers:
            - name: backup
              {{- include "flotilla.container" (list . .Values.backup.resources) | nindent 14 }}
              workingDir: /backups
              command: [sh, -ec]
              # The second command also deletes the partial files of killed runs.
              args:
                - |
                  flotilla backup --credentials --timeout 30s "flotilla-`date -u +%Y%m%dT%H%M%SZ`.ndjson.gz"
                  find . -maxdepth 1 -type f -name '*flotilla-*.ndjson.gz*' -mtime +{{ sub .Values.backup.keepDays 1 }} -delete
              {{- include "flotilla.clientEnvironment" . | nindent 14 }}
              volumeMounts:
                - { name: backups, mountPath: /backups }
                - { name: credentials, mountPath: /etc/flotilla, readOnly: true }
          volumes:
            - { name: backups, persistentVolumeClaim: { claimName: {{ $name }}-backup } }
            - { name: credentials, secret: { secretName: {{ $name }}-backup, defaultMode: 288 } } # 0440
{{- end }}
