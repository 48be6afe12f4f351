apiVersion: v1
kind: Service
metadata:
  name: {{ include "orrery.fullname" . }}
  labels: {{- include "orrery.serverLabels" . | nindent 4 }}
spec:
  selector: {{- include "orrery.serverLabels" . | nindent 4 }}
  ports:
    - {name: https, port: 7700, appProtocol: https}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ include "orrery.fullname" . }}-nodes
  labels: {{- include "orrery.serverLabels" . | nindent 4 }}
spec:
  clusterIP: None
  # Nodes must find each other before they can become ready.
  publishNotReadyAddresses: true
  selector: {{- include "orrery.serverLabels" . | nindent 4 }}
  ports:
    - {name: https, port: 7700, appProtocol: https}
    - {name: cluster, port: 7701}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ include "orrery.fullname" . }}
  labels: {{- include "orrery.serverLabels" . | nindent 4 }}
spec:
  podSelector:
    matchLabels: {{- include "orrery.serverLabels" . | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
    - ports:
        - {port: 7701, protocol: TCP}
        - {port: 7701, protocol: UDP}
      from:
        - podSelector:
            matchLabels: {{- include "orrery.serverLabels" . | nindent 14 }}
    - ports:
        - {port: 7700, protocol: TCP}
      {{- with .Values.server.allowFrom }}
      from:
        - podSelector:
            matchLabels: {{- include "orrery.labels" $ | nindent 14 }}
        {{- toYaml . | nindent 8 }}
      {{- end }}
