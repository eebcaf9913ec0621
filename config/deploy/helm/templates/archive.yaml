{{- $name := include "flotilla.fullname" . }}
{{- if include "flotilla.isOn" (.Values.archive).enabled }}
apiVersion: apps/v1
kind: Deployment
metadata: {{- include "flotilla.metadata" (dict "root" . "name" (print $name "-archive") "component" "archive") | nindent 2 }}
spec:
  # A second pod during an update does no harm.
  replicas: 1
  selector:
    matchLabels: { app.kubernetes.io/name: {{ $name }}-archive }
  template:
    {{- $evictable := dict "cluster-autoscaler.kubernetes.io/safe-to-evict" "true" }}
    metadata: {{- include "flotilla.podMetadata" (dict "root" . "component" "archive" "section" .Values.archive "annotations" $evictable) | nindent 6 }}
    spec:
      {{- with .Values.archive.serviceAccountName | default .Values.serviceAccountName }}
      serviceAccountName: {{ quote . }}
      {{- end }}
      {{- include "flotilla.pod" . | nindent 6 }}
      containers:
        - name: archive
          {{- include "flotilla.container" (list . .Values.archive.resources) | nindent 10 }}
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
          volumeMounts:
            - { name: credentials, mountPath: /etc/flotilla, readOnly: true }
            # `restore` and `import` assemble a point of the archive here.
            - { name: tmp, mountPath: /tmp }
      volumes:
        - { name: tmp, emptyDir: {} }
        - { name: credentials, secret: { secretName: {{ $name }}-archive, defaultMode: 288 } } # 0440
{{- end }}
