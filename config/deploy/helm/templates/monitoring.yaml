{{- $name := .Release.Name }}
{{- if .Values.podMonitor.enabled }}
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: {{ $name }}
  labels: {{ toJson .Values.podMonitor.labels }}
spec:
  selector:
    matchLabels: { app.kubernetes.io/name: {{ $name }} }
  podMetricsEndpoints:
    - port: http
      scheme: https
      interval: 15s
      tlsConfig:
        ca:
          secret: { name: {{ $name }}-monitor, key: ca.pem }
        # Prometheus connects to the pod's IP address, which no certificate names.
        serverName: {{ $name }}
      authorization:
        credentials: { name: {{ $name }}-monitor, key: token }
      relabelings:
        # The alerts need one job per cluster, with "flotilla" in its name.
        - { action: replace, targetLabel: job, replacement: flotilla/{{ .Release.Namespace }}/{{ $name }} }
        # Unlike its address, a pod's name outlasts a restart.
        - { action: replace, targetLabel: instance, sourceLabels: [__meta_kubernetes_pod_name] }
{{- end }}
{{- if .Values.prometheusRule.enabled }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ $name }}
  labels: {{ toJson .Values.prometheusRule.labels }}
spec: {{- .Files.Get "files/prometheus-alerts.yaml" | fromYaml | toYaml | nindent 2 }}
{{- end }}
