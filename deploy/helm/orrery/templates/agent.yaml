{{- $agent := .Values.agent }}
{{- if $agent.tokenSecret }}
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ include "orrery.fullname" . }}-agent
  labels: {{- include "orrery.agentLabels" . | nindent 4 }}
spec:
  {{- if not $agent.autoscaling.enabled }}
  replicas: {{ $agent.replicas }}
  {{- end }}
  # An agent has no port to probe. Keep each old pod until its replacement has run for a while without exiting.
  minReadySeconds: 10
  strategy:
    rollingUpdate: {maxUnavailable: 0}
  selector:
    matchLabels: {{- include "orrery.agentLabels" . | nindent 6 }}
  template:
    metadata:
      labels: {{- include "orrery.agentLabels" . | nindent 8 }}
      annotations: {{ toJson $agent.podAnnotations }}
    spec:
      {{- include "orrery.pod" (list . $agent) | nindent 6 }}
      terminationGracePeriodSeconds: {{ add $agent.drainSeconds 15 }}
      # The pause container becomes PID 1 and reaps the processes that jobs leave behind.
      shareProcessNamespace: true
      containers:
        - name: agent
          image: {{ $agent.image | default (include "orrery.image" .) | quote }}
          {{- include "orrery.container" $agent | nindent 10 }}
          args:
            - agent
            - start
            - --addr=https://{{ include "orrery.fullname" . }}.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}:7700
            - --token-file=/etc/orrery/join-token
            - {{ printf "--queues=%s" (join "," $agent.queues) | quote }}
            - --slots={{ int $agent.slots }}
            - --drain-timeout={{ int $agent.drainSeconds }}s
            - --log-format=json
            {{- range $agent.args }}
            - {{ quote . }}
            {{- end }}
          env: {{ toJson $agent.env }}
          volumeMounts:
            - {name: token, mountPath: /etc/orrery, readOnly: true}
            - {name: tmp, mountPath: /tmp}
      volumes:
        - name: token
          secret:
            secretName: {{ quote $agent.tokenSecret }}
            defaultMode: 0440
            items:
              - {key: join-token, path: join-token}
        - {name: tmp, emptyDir: {}}
{{- if $agent.autoscaling.enabled }}
---
apiVersion: autoscaling/v2
kind: HorizontalPodAutoscaler
metadata:
  name: {{ include "orrery.fullname" . }}-agent
  labels: {{- include "orrery.agentLabels" . | nindent 4 }}
spec:
  scaleTargetRef:
    apiVersion: apps/v1
    kind: Deployment
    name: {{ include "orrery.fullname" . }}-agent
  minReplicas: {{ $agent.autoscaling.minReplicas }}
  maxReplicas: {{ $agent.autoscaling.maxReplicas }}
  metrics:
    - type: External
      external:
        metric:
          name: orrery_backlog
          selector:
            matchExpressions:
              - {key: queue, operator: In, values: {{ toJson $agent.queues }}}
        # Provide one slot for each pending or running job.
        target:
          type: AverageValue
          averageValue: {{ int $agent.slots | quote }}
{{- end }}
{{- else if $agent.autoscaling.enabled }}
{{- fail "agent.autoscaling needs agents; set agent.tokenSecret to a Secret with a join token" }}
{{- end }}
