# A proxy, a web client or the ledger. load.sh replaces the placeholders.
apiVersion: apps/v1
kind: Deployment
metadata: {name: NAME}
spec:
  selector: {matchLabels: {app: NAME}}
  template:
    metadata: {labels: {app: NAME}}
    spec:
      enableServiceLinks: false
      terminationGracePeriodSeconds: 1
      securityContext: {runAsNonRoot: true, runAsUser: 65532, seccompProfile: {type: RuntimeDefault}}
      containers:
        - name: main
          image: IMAGE:app
          command: COMMAND
          env:
            - {name: ORRERY_TOKEN_FILE, value: /etc/test/token}
            - {name: ORRERY_CA_FILE, value: /etc/test/ca.pem}
            - {name: ROUTES, value: "https://nginx:8443 https://haproxy:8443 https://orrery:7700"}
          securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
          volumeMounts: [{name: test, mountPath: /etc/test}, {name: tmp, mountPath: /tmp}]
      volumes:
        - {name: tmp, emptyDir: {}}
        - name: test
          projected:
            sources:
              - secret: {name: application}
              - secret: {name: proxy}
              - secret: {name: orrery-keys, items: [{key: ca.pem, path: ca.pem}]}
---
apiVersion: v1
kind: Service
metadata: {name: NAME}
spec:
  selector: {app: NAME}
  ports: [{port: 8443}]
