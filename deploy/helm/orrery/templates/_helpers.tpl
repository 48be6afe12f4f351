{{- define "orrery.image" -}}
{{ required "set image to an image that you built with scripts/image.sh" .Values.image }}
{{- end }}

{{/* The prefix of every object's name. A subchart shares its parent's release, so it appends its own name or alias. */}}
{{- define "orrery.fullname" -}}
{{- $isSubchart := contains "/charts/" .Template.BasePath -}}
{{ .Values.fullnameOverride | default (ternary (printf "%s-%s" .Release.Name (kebabcase .Chart.Name)) .Release.Name $isSubchart) }}
{{- end }}

{{/* The labels of every object. Selectors use them too, so they must not change between versions. */}}
{{- define "orrery.labels" -}}
app.kubernetes.io/name: orrery
app.kubernetes.io/instance: {{ include "orrery.fullname" . | quote }}
{{- end }}

{{- define "orrery.serverLabels" -}}
{{ include "orrery.labels" . }}
app.kubernetes.io/component: server
{{- end }}

{{- define "orrery.agentLabels" -}}
{{ include "orrery.labels" . }}
app.kubernetes.io/component: agent
{{- end }}

{{/* The DNS name of the headless Service. Each node has a name below it. */}}
{{- define "orrery.nodesDomain" -}}
{{ include "orrery.fullname" . }}-nodes.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end }}

{{/* Pod settings for nodes and agents. The argument is a list of the root context and the component's values. */}}
{{- define "orrery.pod" -}}
{{- $values := last . -}}
automountServiceAccountToken: false
# Service links would define ORRERY_* variables, which Orrery reads as configuration.
enableServiceLinks: false
securityContext:
  runAsNonRoot: true
  runAsUser: 65532
  runAsGroup: 65532
  fsGroup: 65532
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: {type: RuntimeDefault}
imagePullSecrets: {{ toJson (first .).Values.imagePullSecrets }}
nodeSelector: {{ toJson $values.nodeSelector }}
tolerations: {{ toJson $values.tolerations }}
{{- end }}

{{/* Container settings for nodes and agents. The argument is the component's values. */}}
{{- define "orrery.container" -}}
command: [/usr/bin/orrery]
resources: {{ toJson .resources }}
terminationMessagePolicy: FallbackToLogsOnError
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: {drop: [ALL]}
{{- end }}
