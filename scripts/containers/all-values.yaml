# Enables every optional part of the chart, so that the API server validates it.
imagePullSecrets: [{name: pull}]
clusterDomain: example.internal
server:
  replicas: 5
  antiAffinity: preferred
  storageClass: fast
  tlsNames: ["*.example.com"]
  allowFrom: [{namespaceSelector: {matchLabels: {team: web}}}]
  args: [--backup-keep=7]
  env: [{name: ORRERY_LOG_LEVEL, value: debug}]
  podAnnotations: {owner: platform}
  nodeSelector: {disk: ssd}
  tolerations: [{key: dedicated, operator: Exists}]
agent:
  tokenSecret: agent
  image: localhost/worker:1
  queues: [default, mail]
  args: [--exec]
  env: [{name: TZ, value: UTC}]
  autoscaling: {enabled: true}
