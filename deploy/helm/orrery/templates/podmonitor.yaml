{{- define "orrery.podMonitor" -}}
{{- $_ := mergeOverwrite .labels .podMonitor.labels -}}
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata: {{- include "orrery.metadata" . | nindent 2 }}
spec:
  selector:
    matchLabels: {{ toJson .selector }}
{{- end }}

{{- $monitor := .Values.podMonitor }}
{{- if $monitor.enabled }}
{{- if eq $monitor.tokenSecret .Values.server.keysSecret }}
  {{- fail (printf "podMonitor.tokenSecret is %s, which holds the administrator's token; create a separate Secret for metrics" $monitor.tokenSecret) }}
{{- end }}
{{- $server := include "orrery.server" . | fromYaml }}
{{ include "orrery.podMonitor" $server }}
  podMetricsEndpoints:
    - port: https
      scheme: https
      interval: {{ quote $monitor.interval }}
      authorization:
        credentials:
          name: {{ required "set podMonitor.tokenSecret to a Secret with a token that has the metrics role" $monitor.tokenSecret | quote }}
          key: token
      tlsConfig:
        serverName: {{ include "orrery.serviceDomain" . }}
        ca:
          secret: {name: {{ quote $server.keysSecret }}, key: ca.pem}
      honorLabels: true
      # The alert rules and the dashboard need these labels, and read "namespace" as an Orrery namespace.
      relabelings:
        - {action: replace, targetLabel: job, replacement: orrery}
        - {action: replace, targetLabel: cluster, replacement: "{{ $server.namespace }}/{{ $server.name }}"}
        - {action: replace, targetLabel: instance, sourceLabels: [pod]}
        - {action: labeldrop, regex: namespace}
        {{- include "orrery.items" $monitor.relabelings | nindent 8 }}
      metricRelabelings: {{ toJson $monitor.metricRelabelings }}
{{- range include "orrery.pools" . | fromYamlArray }}
{{- if .podMetricsEndpoints }}
---
{{ include "orrery.podMonitor" . }}
  podMetricsEndpoints: {{ toJson .podMetricsEndpoints }}
{{- end }}
{{- end }}
{{- end }}
