{{- $name := .Release.Name }}
{{- /* Secrets are mounted in steps of nine, so that most changes of the count restart no pod. */}}
{{- $ordinals := until (int (mul 9 (div (add .Values.nodes 8) 9))) }}
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ $name }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: { app.kubernetes.io/name: {{ $name }} }
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
spec:
  serviceName: {{ $name }}-peer
  # To change this, see docs/operations/kubernetes.md#grow.
  replicas: {{ .Values.nodes }}
  # Bootstrap waits for all initial members, so the pods must start together.
  podManagementPolicy: Parallel
  minReadySeconds: 10
  selector:
    matchLabels: { app.kubernetes.io/name: {{ $name }} }
  template:
    metadata:
      labels: { app.kubernetes.io/name: {{ $name }} }
      {{- with .Values.podAnnotations }}
      annotations: {{- toYaml . | nindent 8 }}
      {{- end }}
    spec:
      # The limit for the preStop hook. A node that may stop takes seconds.
      terminationGracePeriodSeconds: {{ int .Values.stopTimeoutSeconds }}
      {{- with .Values.priorityClassName }}
      priorityClassName: {{ quote . }}
      {{- end }}
      {{- include "flotilla.pod" . | nindent 6 }}
      {{- if .Values.oneNodePerMachine }}
      # A pod stays pending rather than share a machine, whose loss would then cost the quorum.
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: { app.kubernetes.io/name: {{ $name }} }
      {{- end }}
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: topology.kubernetes.io/zone
          {{- if eq .Values.zones.spread "required" }}
          whenUnsatisfiable: DoNotSchedule
          minDomains: 3
          {{- else }}
          # Only a preference: DoNotSchedule would exclude machines without a zone, and strand a pod whose volume is
          # already in a crowded zone.
          whenUnsatisfiable: ScheduleAnyway
          {{- end }}
          labelSelector:
            matchLabels: { app.kubernetes.io/name: {{ $name }} }
      containers:
        - name: flotilla
          {{- include "flotilla.image" . | nindent 10 }}
          {{- include "flotilla.nodeCommand" . | nindent 10 }}
          args:
            - start
            - --config
            - /etc/flotilla/$(POD)/config.json
            {{- with .Values.zones.leaders }}
            - {{ include "flotilla.setting" (list "placement.leaderZones" .) }}
            {{- end }}
            {{- range $section, $content := .Values.settings }}
            {{- if kindIs "map" $content }}
            {{- range $key, $value := $content }}
            - {{ include "flotilla.setting" (list (printf "%s.%s" $section $key) $value) }}
            {{- end }}
            {{- else }}
            - {{ include "flotilla.setting" (list $section $content) }}
            {{- end }}
            {{- end }}
          env:
            - { name: POD, valueFrom: { fieldRef: { fieldPath: metadata.name } } }
            # A node's host is its machine, and not the DNS name that `flotilla init` has recorded.
            - { name: FLOTILLA_LABELS_HOST, valueFrom: { fieldRef: { fieldPath: spec.nodeName } } }
            - { name: FLOTILLA_APPLY_LABELS, value: 'true' }
            # Kubernetes 1.35 and later copy this label from the machine to the pod. Elsewhere it is empty, and ignored.
            - name: FLOTILLA_LABELS_ZONE
              valueFrom: { fieldRef: { fieldPath: "metadata.labels['topology.kubernetes.io/zone']" } }
            # Forwarding also works through `kubectl port-forward` and an ingress; redirects do not.
            - { name: FLOTILLA_ROUTING, value: forward }
            # A drained node serves until its readiness probe has failed three times, and proxies have dropped it.
            - { name: FLOTILLA_PLACEMENT_REMOVAL_DELAY_MS, value: '25000' }
          ports:
            - { name: http, containerPort: 7001 }
            - { name: peer, containerPort: 7101 }
          {{- include "flotilla.stopHook" . | nindent 10 }}
          # A node responds within seconds, also while it verifies its files. An overloaded machine can take longer.
          startupProbe:
            httpGet: { path: /livez, port: http, scheme: HTTPS }
            periodSeconds: 5
            failureThreshold: 120
            terminationGracePeriodSeconds: 30
          livenessProbe:
            httpGet: { path: /livez, port: http, scheme: HTTPS }
            timeoutSeconds: 5
            failureThreshold: 6
            # A node that hangs is of no use to the quorum.
            terminationGracePeriodSeconds: 30
          readinessProbe:
            httpGet: { path: /readyz, port: http, scheme: HTTPS }
            periodSeconds: 5
            timeoutSeconds: 3
          # A CPU limit would delay heartbeats and cause elections.
          resources: {{- toYaml .Values.resources | nindent 12 }}
          {{- include "flotilla.containerSecurity" . | nindent 10 }}
          volumeMounts:
            - { name: data, mountPath: /var/lib/flotilla }
            {{- range $ordinals }}
            - { name: {{ $name }}-{{ . }}, mountPath: /etc/flotilla/{{ $name }}-{{ . }}, readOnly: true }
            {{- end }}
      # Pods share one template, so each mounts the Secrets of all nodes, including those that may be added. A subPath
      # mount would not see a renewed certificate. The mode 288 is 0440.
      volumes:
        {{- range $ordinals }}
        - { name: {{ $name }}-{{ . }}, secret: { secretName: {{ $name }}-{{ . }}, defaultMode: 288{{ if ge . 3 }}, optional: true{{ end }} } }
        {{- end }}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        {{- include "flotilla.claim" .Values.storage | nindent 8 }}
