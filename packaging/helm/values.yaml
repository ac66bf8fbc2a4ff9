# Servers, each on a machine of its own. At least 3; the first three found the cluster.
replicas: 3

image:
  repository: dfs-go
  tag: "" # default: the appVersion of the chart
initImage: busybox:1.37

# A Secret whose key "secret" is from 'dfs secret new'. Default: the name of the release.
secretName: ""

# What the cluster gets when it is founded. Later changes have no effect.
init:
  credentialsSecret: "" # a Secret with the keys "accessKey" and "secretKey", for S3
  buckets: []
  publicBuckets: [] # from which everybody may download

storage:
  size: 100Gi
  className: "" # default: that of the cluster

resources: # a server keeps to half of the limit, which holds two million files
  requests: {cpu: 250m, memory: 2Gi}
  limits: {memory: 2Gi}

# More names for the certificate of S3, such as that of a load balancer.
tlsNames: []

# Settings of the roles, as in a config file. The readiness probe needs gateway.metrics.
config:
  gateway:
    metrics: :9109
