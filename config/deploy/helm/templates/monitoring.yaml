{{- $name := include "flotilla.fullname" . }}
{{- if include "flotilla.isOn" (.Values.podMonitor).enabled }}
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata: {{- include "flotilla.metadata" (dict "root" . "name" $name "component" "node" "labels" .Values.podMonitor.labels) | nindent 2 }}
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
{{- if include "flotilla.isOn" (.Values.prometheusRule).enabled }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata: {{- include "flotilla.metadata" (dict "root" . "name" $name "component" "node" "labels" .Values.prometheusRule.labels) | nindent 2 }}
spec: {{- .Files.Get "files/prometheus-alerts.yaml" | fromYaml | toYaml | nindent 2 }}
{{- end }}
