{{- $name := .Release.Name }}
{{- if .Values.archive.enabled }}
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ $name }}-archive
spec:
  # A second pod during an update does no harm.
  replicas: 1
  selector:
    matchLabels: { app.kubernetes.io/name: {{ $name }}-archive }
  template:
    metadata:
      # Not the nodes' label, or the services would send requests to this pod.
      labels: { app.kubernetes.io/name: {{ $name }}-archive }
      annotations: { cluster-autoscaler.kubernetes.io/safe-to-evict: 'true' }
    spec:
      {{- with .Values.archive.serviceAccountName }}
      serviceAccountName: {{ quote . }}
      {{- end }}
      {{- include "flotilla.pod" . | nindent 6 }}
      containers:
        - name: archive
          {{- include "flotilla.image" . | nindent 10 }}
          args:
            - backup
            - {{ include "flotilla.argument" (required "archive.url must name a bucket, like s3://backups/flotilla" .Values.archive.url) }}
            - --follow
            - --credentials
            {{- range .Values.archive.args }}
            - {{ include "flotilla.argument" . }}
            {{- end }}
          {{- include "flotilla.clientEnvironment" . | nindent 10 }}
          envFrom:
            - secretRef: { name: {{ $name }}-archive-aws{{ if .Values.archive.serviceAccountName }}, optional: true{{ end }} }
          resources: {{- toYaml .Values.archive.resources | nindent 12 }}
          {{- include "flotilla.containerSecurity" . | nindent 10 }}
          volumeMounts:
            - { name: credentials, mountPath: /etc/flotilla, readOnly: true }
            # `restore` and `import` assemble a point of the archive here.
            - { name: tmp, mountPath: /tmp }
      volumes:
        - { name: tmp, emptyDir: {} }
        - { name: credentials, secret: { secretName: {{ $name }}-archive, defaultMode: 288 } } # 0440
{{- end }}
