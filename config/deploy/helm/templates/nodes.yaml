{{- include "flotilla.check" . }}
{{- $name := include "flotilla.fullname" . }}
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {{- include "flotilla.metadata" (dict "root" . "name" $name "component" "node") | nindent 2 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: { app.kubernetes.io/name: {{ $name }} }
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {{- include "flotilla.metadata" (dict "root" . "name" $name "component" "node") | nindent 2 }}
spec:
  serviceName: {{ $name }}-peer
  # To change this, see docs/operations/kubernetes.md#grow.
  replicas: {{ int .Values.nodes }}
  # Bootstrap waits for all initial members, so the pods must start together.
  podManagementPolicy: Parallel
  minReadySeconds: 10
  selector:
    matchLabels: { app.kubernetes.io/name: {{ $name }} }
  template:
    {{- $isAlone := include "flotilla.isOn" .Values.oneNodePerMachine }}
    {{- $sharing := empty $isAlone | ternary (dict "flotilla/shares-machine" "true") dict }}
    metadata: {{- include "flotilla.podMetadata" (dict "root" . "component" "node" "section" .Values "labels" $sharing) | nindent 6 }}
    spec:
      # The limit for the preStop hook. A node that may stop takes seconds.
      terminationGracePeriodSeconds: {{ int .Values.stopTimeoutSeconds }}
      {{- with .Values.priorityClassName }}
      priorityClassName: {{ quote . }}
      {{- end }}
      {{- with .Values.serviceAccountName }}
      serviceAccountName: {{ quote . }}
      {{- end }}
      {{- include "flotilla.pod" . | nindent 6 }}
      {{- $affinity := .Values.affinity | default dict }}
      {{- if $isAlone }}
      # A pod stays pending rather than share a machine, whose loss would then cost the quorum.
      affinity:
        {{- with omit $affinity "podAntiAffinity" }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
        podAntiAffinity:
          {{- with ($affinity.podAntiAffinity).preferredDuringSchedulingIgnoredDuringExecution }}
          preferredDuringSchedulingIgnoredDuringExecution: {{- toYaml . | nindent 12 }}
          {{- end }}
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: { app.kubernetes.io/name: {{ $name }} }
                # A running pod's rule also keeps new pods away, even those without the rule. So pods that may share a
                # machine get this label, or a rollout that removes the rule could not place them.
                matchExpressions: [{ key: flotilla/shares-machine, operator: DoesNotExist }]
            {{- with ($affinity.podAntiAffinity).requiredDuringSchedulingIgnoredDuringExecution }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
      {{- else if $affinity }}
      affinity: {{- toYaml $affinity | nindent 8 }}
      {{- end }}
      topologySpreadConstraints:
        {{- with .Values.topologySpreadConstraints }}
        {{- toYaml . | nindent 8 }}
        {{- else }}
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
        {{- end }}
      {{- with .Values.initContainers }}
      initContainers: {{- toYaml . | nindent 8 }}
      {{- end }}
      containers:
        - name: flotilla
          # The default resources have no CPU limit, which would delay heartbeats and cause elections.
          {{- include "flotilla.container" (list . .Values.resources) | nindent 10 }}
          {{- include "flotilla.nodeCommand" . | nindent 10 }}
          args:
            - start
            - --config
            - /etc/flotilla/$(POD)/config.json
            {{- with include "flotilla.names" .Values.zones.leaders | fromJsonArray }}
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
            {{- include "flotilla.mergedEnv" . | nindent 12 }}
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
          volumeMounts:
            {{- include "flotilla.withExtras" (list "mountPath" (include "flotilla.nodeMounts" .) .Values.extraVolumeMounts) | nindent 12 }}
        {{- with .Values.extraContainers }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      # Pods share one template, so each mounts the Secrets of all nodes, including those that may be added. A subPath
      # mount would not see a renewed certificate. The mode 288 is 0440.
      volumes:
        {{- include "flotilla.withExtras" (list "name" (include "flotilla.nodeVolumes" .) .Values.extraVolumes) | nindent 8 }}
  volumeClaimTemplates:
    - metadata:
        name: data
        {{- /* Kubernetes refuses any change here, so the common labels and annotations must stay out. */}}
        {{- range $field := list "labels" "annotations" }}
        {{- with include "flotilla.textMap" (list $field (index $.Values.storage $field)) }}
        {{- . | nindent 8 }}
        {{- end }}
        {{- end }}
      spec:
        {{- include "flotilla.claim" .Values.storage | nindent 8 }}
