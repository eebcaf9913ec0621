{{- $name := include "flotilla.fullname" . }}
apiVersion: v1
kind: Service
metadata: {{- include "flotilla.metadata" (dict "root" . "name" $name "component" "node" "labels" (.Values.service).labels "annotations" (.Values.service).annotations) | nindent 2 }}
spec:
  {{- with (.Values.service).type }}
  type: {{ . }}
  {{- end }}
  selector: { app.kubernetes.io/name: {{ $name }} }
  ports:
    # Without appProtocol, a service mesh would conclude from the name that the port has no TLS.
    - { name: http, port: 7001, targetPort: http, appProtocol: https }
---
apiVersion: v1
kind: Service
metadata: {{- include "flotilla.metadata" (dict "root" . "name" (print $name "-peer") "component" "node") | nindent 2 }}
spec:
  clusterIP: None
  # Nodes must find each other before any of them can become ready.
  publishNotReadyAddresses: true
  selector: { app.kubernetes.io/name: {{ $name }} }
  ports:
    - { name: http, port: 7001, targetPort: http, appProtocol: https }
    - { name: peer, port: 7101, targetPort: peer, appProtocol: tls }
{{- if include "flotilla.isOn" .Values.networkPolicy.enabled }}
---
# Only nodes reach the peer port, and only these namespaces reach the HTTP port.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {{- include "flotilla.metadata" (dict "root" . "name" $name "component" "node") | nindent 2 }}
spec:
  podSelector:
    matchLabels: { app.kubernetes.io/name: {{ $name }} }
  ingress:
    - ports: [{ port: http }]
      from:
        - podSelector: {}
        {{- range include "flotilla.names" .Values.networkPolicy.clientNamespaces | fromJsonArray }}
        - namespaceSelector:
            matchLabels: { kubernetes.io/metadata.name: {{ quote . }} }
        {{- end }}
    - ports: [{ port: peer }]
      from: [{ podSelector: { matchLabels: { app.kubernetes.io/name: {{ $name }} } } }]
    {{- with .Values.networkPolicy.extraIngress }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
{{- end }}
