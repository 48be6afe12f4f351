{{- range $pool := include "orrery.pools" . | fromYamlArray }}
{{- $_ := set $pool "env" (dict
  "ORRERY_ADDR" (printf "https://%s:7700" (include "orrery.serviceDomain" $))
  "ORRERY_TOKEN_FILE" "/etc/orrery/token"
  "ORRERY_CA_FILE" "/etc/orrery/ca.pem"
  "ORRERY_QUEUES" (join "," $pool.queues)
  "ORRERY_SLOTS" (toString $pool.slots)
  "ORRERY_DRAIN_TIMEOUT" (printf "%ds" (int $pool.drainSeconds))
  "ORRERY_AGENT_HEALTH_ADDR" (printf ":%d" (int $pool.healthPort))
  "ORRERY_LOG_FORMAT" "json") }}
{{- $probe := dict "httpGet" (dict "path" "/readyz" "port" $pool.healthPort) "periodSeconds" 5 "timeoutSeconds" 5 }}
{{- $_ := set $pool "readinessProbe" ($pool.readinessProbe | default $probe) }}
---
apiVersion: apps/v1
kind: Deployment
metadata: {{- include "orrery.metadata" $pool | nindent 2 }}
spec:
  {{- if not (or $pool.autoscaling.enabled (eq $pool.replicas nil)) }}
  replicas: {{ $pool.replicas }}
  {{- end }}
  # Keep each old pod until its replacement has been connected for a while.
  minReadySeconds: 10
  strategy:
    rollingUpdate: {maxUnavailable: 0}
  selector:
    matchLabels: {{ toJson $pool.selector }}
  template:
    metadata: {{- include "orrery.podMetadata" $pool | nindent 6 }}
    spec:
      {{- include "orrery.pod" $pool | nindent 6 }}
      terminationGracePeriodSeconds: {{ add $pool.preStopSeconds $pool.drainSeconds 15 }}
      # The pause container becomes PID 1 and reaps the processes that jobs leave behind.
      shareProcessNamespace: true
      containers:
        - name: agent
          {{- include "orrery.container" $pool | nindent 10 }}
          {{- include "orrery.fields" (pick $pool "command" "args" "ports" "startupProbe" "livenessProbe" "readinessProbe") | nindent 10 }}
          env: {{- include "orrery.env" $pool | nindent 12 }}
          volumeMounts:
            - {name: orrery, mountPath: /etc/orrery, readOnly: true}
            - {name: tmp, mountPath: /tmp}
            {{- include "orrery.items" $pool.extraVolumeMounts | nindent 12 }}
        {{- include "orrery.items" $pool.extraContainers | nindent 8 }}
      volumes:
        - name: orrery
          projected:
            defaultMode: 0440
            sources:
              - secret:
                  name: {{ quote $pool.tokenSecret }}
                  items: [{key: token, path: token}]
              # Agents must not receive the other files of this Secret.
              - secret:
                  name: {{ quote $.Values.server.keysSecret }}
                  items: [{key: ca.pem, path: ca.pem}]
        - {name: tmp, emptyDir: {}}
        {{- include "orrery.items" $pool.extraVolumes | nindent 8 }}
{{- if $pool.autoscaling.enabled }}
---
apiVersion: autoscaling/v2
kind: HorizontalPodAutoscaler
metadata: {{- include "orrery.metadata" $pool | nindent 2 }}
spec:
  scaleTargetRef:
    apiVersion: apps/v1
    kind: Deployment
    name: {{ $pool.name }}
  minReplicas: {{ $pool.autoscaling.minReplicas }}
  maxReplicas: {{ $pool.autoscaling.maxReplicas }}
  metrics:
    - type: External
      external:
        metric:
          name: orrery_backlog
          selector:
            matchExpressions:
              - {key: queue, operator: In, values: {{ toJson $pool.queues }}}
        # Provide one slot for each pending or running job.
        target:
          type: AverageValue
          averageValue: {{ int $pool.slots | quote }}
{{- end }}
{{- end }}
