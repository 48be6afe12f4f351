{{- $server := .Values.server }}
{{- $domain := include "orrery.nodesDomain" . }}
{{- $service := printf "%s.%s" (include "orrery.fullname" .) .Release.Namespace }}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ include "orrery.fullname" . }}
  labels: {{- include "orrery.serverLabels" . | nindent 4 }}
spec:
  serviceName: {{ include "orrery.fullname" . }}-nodes
  replicas: {{ $server.replicas }}
  # No node is ready without a quorum, so the pods must start together. Updates still replace one at a time.
  podManagementPolicy: Parallel
  # Let cached DNS records of a replaced pod expire before the next pod stops.
  minReadySeconds: 30
  selector:
    matchLabels: {{- include "orrery.serverLabels" . | nindent 6 }}
  template:
    metadata:
      labels: {{- include "orrery.serverLabels" . | nindent 8 }}
      annotations: {{ toJson $server.podAnnotations }}
    spec:
      {{- include "orrery.pod" (list . $server) | nindent 6 }}
      serviceAccountName: {{ $server.serviceAccountName | default "default" | quote }}
      terminationGracePeriodSeconds: 45
      affinity:
        podAntiAffinity:
          {{- if eq $server.antiAffinity "required" }}
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: {{- include "orrery.serverLabels" . | nindent 18 }}
          {{- end }}
          preferredDuringSchedulingIgnoredDuringExecution:
            {{- range list "kubernetes.io/hostname" "topology.kubernetes.io/zone" }}
            - weight: 100
              podAffinityTerm:
                topologyKey: {{ . }}
                labelSelector:
                  matchLabels: {{- include "orrery.serverLabels" $ | nindent 20 }}
            {{- end }}
      containers:
        - name: server
          image: {{ include "orrery.image" . | quote }}
          {{- include "orrery.container" $server | nindent 10 }}
          args:
            - server
            - --data=/var/lib/orrery/data
            - --http=:7700
            - --cluster=:7701
            # The kubelet writes this exact name to /etc/hosts, so a node never resolves it to a stale address.
            - --advertise=$(POD_NAME).{{ $domain }}:7701
            - --bootstrap-expect={{ $server.replicas }}
            {{- range until (int $server.replicas) }}
            - --join={{ include "orrery.fullname" $ }}-{{ . }}.{{ $domain }}:7701
            {{- end }}
            - --cluster-key-file=/etc/orrery/cluster.key
            - --secrets-key-file=/etc/orrery/secrets.key
            - --tls-auto
            - --tls-names={{ include "orrery.fullname" . }},{{ $service }},{{ $service }}.svc,{{ $service }}.svc.{{ .Values.clusterDomain }}
            {{- range $server.tlsNames }}
            - {{ printf "--tls-names=%s" . | quote }}
            {{- end }}
            - --log-format=json
            {{- range $server.args }}
            - {{ quote . }}
            {{- end }}
          envFrom: {{ toJson $server.envFrom }}
          env:
            - name: POD_NAME
              valueFrom:
                fieldRef: {fieldPath: metadata.name}
            - {name: ORRERY_TOKEN_FILE, value: /etc/orrery/token}
            # For commands that you run with kubectl exec.
            - {name: ORRERY_ADDR, value: "https://127.0.0.1:7700"}
            - {name: ORRERY_CA_FILE, value: /etc/orrery/ca.pem}
            {{- range $server.env }}
            - {{ toJson . }}
            {{- end }}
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
            - {name: tmp, mountPath: /tmp}
      volumes:
        - name: keys
          secret:
            secretName: {{ required "set server.keysSecret to a Secret with the files from deploy/create-keys.sh" $server.keysSecret | quote }}
            defaultMode: 0440
        - {name: tmp, emptyDir: {}}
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
metadata:
  name: {{ include "orrery.fullname" . }}
  labels: {{- include "orrery.serverLabels" . | nindent 4 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {{- include "orrery.serverLabels" . | nindent 6 }}
