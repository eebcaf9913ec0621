{{- $name := .Release.Name }}
{{- if .Values.backup.enabled }}
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: {{ $name }}-backup
  annotations: { helm.sh/resource-policy: keep }
spec:
  {{- include "flotilla.claim" .Values.backup.storage | nindent 2 }}
---
apiVersion: batch/v1
kind: CronJob
metadata:
  name: {{ $name }}-backup
spec:
  schedule: {{ quote .Values.backup.schedule }}
  timeZone: Etc/UTC
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      backoffLimit: 3
      template:
        metadata:
          # Not the nodes' label, or the services would send requests to this pod.
          labels: { app.kubernetes.io/name: {{ $name }}-backup }
        spec:
          restartPolicy: Never
          {{- include "flotilla.pod" . | nindent 10 }}
          containers:
            - name: backup
              {{- include "flotilla.image" . | nindent 14 }}
              workingDir: /backups
              command: [sh, -ec]
              # The second command also deletes the partial files of killed runs.
              args:
                - |
                  flotilla backup --credentials --timeout 30s "flotilla-`date -u +%Y%m%dT%H%M%SZ`.ndjson.gz"
                  find . -maxdepth 1 -type f -name '*flotilla-*.ndjson.gz*' -mtime +{{ sub .Values.backup.keepDays 1 }} -delete
              {{- include "flotilla.clientEnvironment" . | nindent 14 }}
              resources: {{- toYaml .Values.backup.resources | nindent 16 }}
              {{- include "flotilla.containerSecurity" . | nindent 14 }}
              volumeMounts:
                - { name: backups, mountPath: /backups }
                - { name: credentials, mountPath: /etc/flotilla, readOnly: true }
          volumes:
            - { name: backups, persistentVolumeClaim: { claimName: {{ $name }}-backup } }
            - { name: credentials, secret: { secretName: {{ $name }}-backup, defaultMode: 288 } } # 0440
{{- end }}
