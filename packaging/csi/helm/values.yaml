# Required: base URLs of NameNodes, as a list or separated by commas.
namenodes: ""

# A Secret with the keys "controller.key" and "node.key". Default: the name of the release.
secretName: ""

# The directory of the cluster that holds volumes and snapshots. The keys' grants must match it.
root: /k8s

image:
  repository: dfs-go
  tag: "" # default: the appVersion of the chart
imagePullSecrets: [] # like [{name: registry}]

# The kubelet's --root-dir. k0s has /var/lib/k0s/kubelet, MicroK8s /var/snap/microk8s/common/var/lib/kubelet.
kubeletDir: /var/lib/kubelet

storageClass:
  create: true
  name: dfs
  default: false
  reclaimPolicy: Delete
  parameters: {} # redundancy, compression, dedup, maxFiles
  mountOptions: []

# Only where the API server has the CRDs of snapshots.
volumeSnapshotClass:
  create: true
  name: dfs
  deletionPolicy: Delete

controller:
  replicas: 1
  nodeSelector: {kubernetes.io/os: linux}
  tolerations: []
  resources:
    requests: {cpu: 10m, memory: 32Mi}

node: # the selector and the tolerations are the mounter's too
  nodeSelector: {kubernetes.io/os: linux}
  tolerations: [{operator: Exists}]
  # Unset, a new installation leaves the fsGroup to the driver, and an upgrade changes nothing.
  # kubeletAppliesFSGroup: true # not the driver; then fsGroupChangePolicy counts
  resources:
    requests: {cpu: 10m, memory: 32Mi}

mounter:
  stateDir: /var/lib/dfs-csi # on the node: the list of mounts, and their spools
  resources: # no memory limit: reaching it would end every mount of the node
    requests: {cpu: 100m, memory: 256Mi}

sidecars:
  provisioner: registry.k8s.io/sig-storage/csi-provisioner:v6.3.0
  resizer: registry.k8s.io/sig-storage/csi-resizer:v2.2.1
  snapshotter: registry.k8s.io/sig-storage/csi-snapshotter:v8.6.0
  registrar: registry.k8s.io/sig-storage/csi-node-driver-registrar:v2.17.0
  resources:
    requests: {cpu: 10m, memory: 32Mi}
