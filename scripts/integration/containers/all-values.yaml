# Enables every optional part of the chart, so that the API server validates it.
imagePullSecrets: [{name: pull}]
global: {team: web}
nameOverride: jobs
image: {pullPolicy: Always}
commonLabels: {team: web}
podLabels: {tier: backend, app.kubernetes.io/name: ignored}
priorityClassName: high
serviceAccount: {create: true, name: shared}
podSecurityContext: {runAsUser: null}
affinity:
  nodeAffinity:
    requiredDuringSchedulingIgnoredDuringExecution: {nodeSelectorTerms: [{matchExpressions: [{key: disk, operator: Exists}]}]}
topologySpreadConstraints: [{maxSkew: 1, topologyKey: zone, whenUnsatisfiable: DoNotSchedule}]
extraEnv: [{name: ORRERY_CA_FILE, value: /extra/ca.pem}]
envFrom: [{configMapRef: {name: settings}}]
extraVolumes: [{name: extra, configMap: {name: extra}}]
extraVolumeMounts: [{name: extra, mountPath: /extra}]
initContainers: [{name: init, image: init, securityContext: &restricted {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}}]
extraContainers: [{name: proxy, image: proxy, securityContext: *restricted}]
lifecycle: {preStop: {exec: {command: [orrery, version]}}}
clusterDomain: example.internal
service: {type: LoadBalancer, nodePort: 30770, annotations: {owner: platform}}
ingress: {enabled: true, className: nginx, host: orrery.example.com, tlsSecret: tls}
server:
  trustedProxies: [10.8.0.0/24]
  replicas: 5
  antiAffinity: preferred
  storageClass: fast
  rebuild: {from: "s3://backups/orrery", at: "2027-01-31T08:00:00Z", keySecret: backup-key, ignoreTimelines: [DRILL]}
  tlsNames: ["*.example.com"]
  allowFrom: [{namespaceSelector: {matchLabels: {team: web}}}]
  args: [--backup-keep=7]
  serviceAccount: {create: true, annotations: {role: backups}}
  podAnnotations: {owner: platform}
  nodeSelector: {disk: ssd}
  tolerations: [{key: dedicated, operator: Exists}]
agentDefaults: {tokenSecret: agent}
agents:
  disabled: {enabled: false}
  external: {}
  idle: {replicas: 0, serviceAccount: {name: existing, automount: true}}
  mail:
    image: {repository: localhost/worker, tag: "1"}
    queues: [default, mail]
    replicas: 3
    autoscaling: {enabled: true}
    securityContext: {readOnlyRootFilesystem: false}
    ports: [{name: metrics, containerPort: 9000}]
    livenessProbe: {tcpSocket: {port: metrics}}
    podMetricsEndpoints: [{port: metrics}]
