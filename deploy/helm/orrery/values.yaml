# See docs/operations/kubernetes.md.

# Required. The name and tag of an image that you built with scripts/image.sh and pushed.
image: ""
imagePullSecrets: []
# The prefix of object names. The default is the release's name, or RELEASE-orrery in a subchart.
# Do not change it after installation: the nodes would get new, empty volumes.
fullnameOverride: ""
# Must match the kubelet's cluster domain.
clusterDomain: cluster.local

server:
  # Required. A Secret with cluster.key, secrets.key, token and ca.pem, from deploy/create-keys.sh.
  # All of its files are mounted in /etc/orrery.
  keysSecret: ""
  # 3, 5 or 7. Read "Change the number of nodes" in the guide before you lower it.
  replicas: 3
  # "required" runs each node on a different machine. Use "preferred" for a test cluster with fewer machines.
  antiAffinity: required
  # Kubernetes does not allow changing these two values after installation. The default of the
  # retention_size setting is derived from the size of the volume.
  storageSize: 20Gi
  storageClass: ""
  # Names for the HTTPS certificate, in addition to those of the pod and the Service.
  tlsNames: []
  # NetworkPolicy peers that may reach the API, in addition to this release's pods. An empty list allows all.
  allowFrom: []
  # Additional flags for `orrery server`, such as --backup-to=s3://BUCKET/PREFIX.
  args: []
  env: []
  # To give the nodes access to a bucket, load AWS_* variables from a Secret, or name an existing
  # service account that has an IAM role.
  envFrom: []
  serviceAccountName: ""
  # A node derives its memory budget from the memory limit.
  resources:
    requests: {cpu: 500m, memory: 1Gi}
    limits: {memory: 1Gi}
  podAnnotations: {}
  nodeSelector: {}
  tolerations: []

agent:
  # A Secret with a join token under the key join-token. Agents are deployed only if you set it.
  tokenSecret: ""
  # An image with /usr/bin/orrery and the programs that your jobs run. The default is the nodes' image.
  image: ""
  # Ignored if autoscaling is enabled.
  replicas: 2
  queues: [default]
  slots: 4
  # How long a stopping agent waits for its jobs. The pod's grace period is 15 seconds longer.
  drainSeconds: 60
  # Additional flags for `orrery agent start`, such as --exec.
  args: []
  env: []
  resources:
    requests: {cpu: 100m, memory: 128Mi}
    limits: {memory: 512Mi}
  podAnnotations: {}
  nodeSelector: {}
  tolerations: []
  # Needs the external metric orrery_backlog. See "Autoscale agents on backlog" in the guide.
  autoscaling:
    enabled: false
    minReplicas: 1
    maxReplicas: 10
