{{- define "orrery.serverDefaults" -}}
env:
  POD_NAME: {fieldRef: {fieldPath: metadata.name}}
  ORRERY_TOKEN_FILE: /etc/orrery/token
  # For commands that you run with kubectl exec.
  ORRERY_ADDR: https://127.0.0.1:7700
  ORRERY_CA_FILE: /etc/orrery/ca.pem
affinity:
  podAntiAffinity:
    {{- if eq .antiAffinity "required" }}
    requiredDuringSchedulingIgnoredDuringExecution:
      - topologyKey: kubernetes.io/hostname
        labelSelector:
          matchLabels: {{ toJson .selector }}
    {{- end }}
    preferredDuringSchedulingIgnoredDuringExecution:
      {{- range list "kubernetes.io/hostname" "topology.kubernetes.io/zone" }}
      - weight: 100
        podAffinityTerm:
          topologyKey: {{ . }}
          labelSelector:
            matchLabels: {{ toJson $.selector }}
      {{- end }}
{{- end }}

{{- /* An init container has no probes, so a rebuild can take any time. */}}
{{- define "orrery.rebuildContainer" -}}
{{- $c := omit . "lifecycle" | deepCopy }}
{{- $_ := set $c.env "PEERS" (dict "configMapKeyRef" (dict "name" (printf "%s-nodes" .name) "key" "rebuild-peers")) }}
{{- /* The volume is sized for several copies of the database, but the machine's disk may not be. */}}
{{- $_ := set $c.env "TMPDIR" "/var/lib/orrery" }}
name: rebuild
{{ include "orrery.container" $c }}
command: [/usr/bin/orrery, cluster, rebuild-pod]
args:
  - $(POD_NAME)
  - /var/lib/orrery/data
  - {{ quote .rebuild.from }}
  {{- range .rebuild.ignoreTimelines }}
  - --ignore-timelines={{ . }}
  {{- end }}
  {{- with .rebuild.at }}
  - --at={{ . }}
  {{- end }}
  {{- if .rebuild.keySecret }}
  - --decrypt-with=/etc/orrery-rebuild/backup.key
  {{- end }}
  - $(PEERS)
env: {{- include "orrery.env" $c | nindent 2 }}
volumeMounts:
  - {name: data, mountPath: /var/lib/orrery}
  - {name: keys, mountPath: /etc/orrery, readOnly: true}
  {{- if .rebuild.keySecret }}
  - {name: rebuild-key, mountPath: /etc/orrery-rebuild, readOnly: true}
  {{- end }}
  {{- include "orrery.items" .extraVolumeMounts | nindent 2 }}
{{- end }}

{{- $server := include "orrery.server" . | fromYaml }}
{{- $server = include "orrery.serverDefaults" $server | fromYaml | merge $server }}
{{- if $server.rebuild.from }}
  {{- $_ := include "orrery.rebuildContainer" $server | fromYaml | append ($server.initContainers | default list) | set $server "initContainers" }}
{{- end }}
{{- $domain := include "orrery.nodesDomain" . }}
{{- $service := printf "%s.%s" (include "orrery.fullname" .) .Release.Namespace }}
apiVersion: apps/v1
kind: StatefulSet
metadata: {{- include "orrery.metadata" $server | nindent 2 }}
spec:
  serviceName: {{ include "orrery.fullname" . }}-nodes
  replicas: {{ $server.replicas }}
  # No node is ready without a quorum, so the pods must start together. Updates still replace one at a time.
  podManagementPolicy: Parallel
  # Let cached DNS records of a replaced pod expire before the next pod stops.
  minReadySeconds: 30
  selector:
    matchLabels: {{ toJson $server.selector }}
  template:
    metadata: {{- include "orrery.podMetadata" $server | nindent 6 }}
    spec:
      {{- include "orrery.pod" $server | nindent 6 }}
      terminationGracePeriodSeconds: {{ add $server.preStopSeconds 45 }}
      containers:
        - name: server
          {{- include "orrery.container" $server | nindent 10 }}
          command: [/usr/bin/orrery]
          args:
            - server
            - --data=/var/lib/orrery/data
            - --http=:7700
            - --cluster=:7701
            # The kubelet writes this exact name to /etc/hosts, so a node never resolves it to a stale address.
            - --advertise=$(POD_NAME).{{ $domain }}:7701
            - --config=/etc/orrery-nodes/$(POD_NAME).yaml
            - --cluster-key-file=/etc/orrery/cluster.key
            - --secrets-key-file=/etc/orrery/secrets.key
            - --tls-auto
            - --tls-names={{ include "orrery.fullname" . }},{{ $service }},{{ $service }}.svc,{{ include "orrery.serviceDomain" . }}
            {{- range $server.tlsNames }}
            - {{ printf "--tls-names=%s" . | quote }}
            {{- end }}
            {{- with $server.trustedProxies }}
            - {{ join "," . | printf "--trusted-proxies=%s" | quote }}
            {{- end }}
            - --log-format=json
            {{- range $server.args }}
            - {{ quote . }}
            {{- end }}
          env: {{- include "orrery.env" $server | nindent 12 }}
          ports:
            - {name: https, containerPort: 7700}
            - {name: cluster, containerPort: 7701}
          # Allow 30 minutes to open a large database.
          startupProbe:
            httpGet: {path: /healthz, port: 7700, scheme: HTTPS}
            periodSeconds: 5
            timeoutSeconds: 5
            failureThreshold: 360
          # /healthz does not need a quorum, so an outage does not restart the remaining nodes.
          livenessProbe:
            httpGet: {path: /healthz, port: 7700, scheme: HTTPS}
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet: {path: /readyz, port: 7700, scheme: HTTPS}
            periodSeconds: 5
            timeoutSeconds: 5
          volumeMounts:
            - {name: data, mountPath: /var/lib/orrery}
            - {name: keys, mountPath: /etc/orrery, readOnly: true}
            - {name: nodes, mountPath: /etc/orrery-nodes, readOnly: true}
            - {name: tmp, mountPath: /tmp}
            {{- include "orrery.items" $server.extraVolumeMounts | nindent 12 }}
        {{- include "orrery.items" $server.extraContainers | nindent 8 }}
      volumes:
        - name: keys
          secret:
            secretName: {{ $server.keysSecret | quote }}
            defaultMode: 0440
        - name: nodes
          configMap: {name: {{ $server.name }}-nodes}
        - {name: tmp, emptyDir: {}}
        {{- with $server.rebuild.keySecret }}
        - name: rebuild-key
          secret: {secretName: {{ quote . }}, optional: true, defaultMode: 0440}
        {{- end }}
        {{- include "orrery.items" $server.extraVolumes | nindent 8 }}
  volumeClaimTemplates:
    # The API server adds apiVersion and kind. Without them, Argo CD would always report a difference.
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        {{- with $server.storageClass }}
        storageClassName: {{ quote . }}
        {{- end }}
        resources:
          requests:
            storage: {{ quote $server.storageSize }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {{- include "orrery.metadata" $server | nindent 2 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {{ toJson $server.selector }}
