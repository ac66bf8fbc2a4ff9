# The config file of all daemons. What differs from pod to pod is in their environment.
namenode:
  meta-dir: /var/lib/dfs/meta
  secret-file: /run/dfs/secret
  log-format: json
  peers:
    - dfs-namenode-0=dfs-namenode-0.dfs-namenode.dfs.svc:7000@https://dfs-namenode-0.dfs-namenode.dfs.svc:8000
    - dfs-namenode-1=dfs-namenode-1.dfs-namenode.dfs.svc:7000@https://dfs-namenode-1.dfs-namenode.dfs.svc:8000
    - dfs-namenode-2=dfs-namenode-2.dfs-namenode.dfs.svc:7000@https://dfs-namenode-2.dfs-namenode.dfs.svc:8000
datanode:
  data-dir: /var/lib/dfs/data
  secret-file: /run/dfs/join
  log-format: json
  namenode: &namenodes
    - https://dfs-namenode-0.dfs-namenode.dfs.svc:8000
    - https://dfs-namenode-1.dfs-namenode.dfs.svc:8000
    - https://dfs-namenode-2.dfs-namenode.dfs.svc:8000
gateway:
  secret-file: /run/dfs/secret
  log-format: json
  namenodes: *namenodes
  s3: :9100
  metrics: :9109
