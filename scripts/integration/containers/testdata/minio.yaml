# A bucket, and the variables that its clients need.
apiVersion: v1
kind: Pod
metadata: {name: minio, labels: {app: minio}}
spec:
  enableServiceLinks: false
  securityContext: {runAsNonRoot: true, runAsUser: 65532, seccompProfile: {type: RuntimeDefault}}
  containers:
    - name: main
      image: IMAGE:minio
      command: [/bin/sh, -c, "mkdir -p /tmp/data/backups && exec minio server /tmp/data"]
      env:
        - {name: HOME, value: /tmp}
        - {name: MINIO_BROWSER, value: "off"}
        - {name: MINIO_UPDATE, value: "off"}
        - {name: MINIO_ROOT_USER, value: test-key-id}
        - {name: MINIO_ROOT_PASSWORD, value: test-key-secret}
      securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
      volumeMounts: [{name: tmp, mountPath: /tmp}]
  volumes: [{name: tmp, emptyDir: {}}]
---
apiVersion: v1
kind: Service
metadata: {name: minio}
spec:
  selector: {app: minio}
  ports: [{port: 9000}]
---
apiVersion: v1
kind: Secret
metadata: {name: bucket}
stringData: {AWS_ENDPOINT_URL: "http://minio:9000", AWS_ACCESS_KEY_ID: test-key-id, AWS_SECRET_ACCESS_KEY: test-key-secret}
