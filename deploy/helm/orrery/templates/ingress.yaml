{{- $ingress := .Values.ingress }}
{{- if $ingress.enabled }}
{{- $server := include "orrery.server" . | fromYaml }}
{{- $host := required "set ingress.host to the name that clients use, such as orrery.example.com" $ingress.host }}
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata: {{- include "orrery.metadata" $server | nindent 2 }}
  annotations: {{ toJson $ingress.annotations }}
spec:
  {{- with $ingress.className }}
  ingressClassName: {{ quote . }}
  {{- end }}
  # Every request carries a token, so the Ingress always uses TLS.
  tls:
    - hosts: [{{ quote $host }}]
      {{- with $ingress.tlsSecret }}
      secretName: {{ quote . }}
      {{- end }}
  rules:
    - host: {{ quote $host }}
      http:
        paths:
          - path: /
            pathType: Prefix
            backend:
              service:
                name: {{ $server.name }}
                port: {name: https}
{{- end }}
