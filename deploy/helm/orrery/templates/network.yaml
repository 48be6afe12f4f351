{{- $server := include "orrery.server" . | fromYaml }}
apiVersion: v1
kind: Service
metadata: {{- include "orrery.metadata" $server | nindent 2 }}
  annotations: {{ toJson .Values.service.annotations }}
spec:
  type: {{ .Values.service.type }}
  selector: {{ toJson $server.selector }}
  ports:
    - name: https
      port: 7700
      appProtocol: https
      {{- with .Values.service.nodePort }}
      nodePort: {{ . }}
      {{- end }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ include "orrery.fullname" . }}-nodes
  namespace: {{ quote $server.namespace }}
  labels: {{ toJson $server.labels }}
spec:
  clusterIP: None
  # Nodes must find each other before they can become ready.
  publishNotReadyAddresses: true
  selector: {{ toJson $server.selector }}
  ports:
    - {name: https, port: 7700, appProtocol: https}
    - {name: cluster, port: 7701}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {{- include "orrery.metadata" $server | nindent 2 }}
spec:
  podSelector:
    matchLabels: {{ toJson $server.selector }}
  policyTypes: [Ingress]
  ingress:
    - ports:
        - {port: 7701, protocol: TCP}
        - {port: 7701, protocol: UDP}
      from:
        - podSelector:
            matchLabels: {{ toJson $server.selector }}
    - ports:
        - {port: 7700, protocol: TCP}
      {{- with .Values.server.allowFrom }}
      from:
        - podSelector:
            matchLabels: {{- include "orrery.labels" $ | nindent 14 }}
        {{- toYaml . | nindent 8 }}
      {{- end }}
