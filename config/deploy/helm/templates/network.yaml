{{- $name := .Release.Name }}
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}
spec:
  selector: { app.kubernetes.io/name: {{ $name }} }
  ports:
    - { name: http, port: 7001, targetPort: http }
---
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-peer
spec:
  clusterIP: None
  # Nodes must find each other before any of them can become ready.
  publishNotReadyAddresses: true
  selector: { app.kubernetes.io/name: {{ $name }} }
  ports:
    - { name: http, port: 7001, targetPort: http }
    - { name: peer, port: 7101, targetPort: peer }
{{- if .Values.networkPolicy.enabled }}
---
# Only nodes reach the peer port, and only these namespaces reach the HTTP port.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ $name }}
spec:
  podSelector:
    matchLabels: { app.kubernetes.io/name: {{ $name }} }
  ingress:
    - ports: [{ port: http }]
      from:
        - podSelector: {}
        {{- range .Values.networkPolicy.clientNamespaces }}
        - namespaceSelector:
            matchLabels: { kubernetes.io/metadata.name: {{ quote . }} }
        {{- end }}
    - ports: [{ port: peer }]
      from: [{ podSelector: { matchLabels: { app.kubernetes.io/name: {{ $name }} } } }]
{{- end }}
