# Alert rules for one cluster. docs/reference/alerts.md is generated from them. In every
# case `dfs status` names the cause and the command. "max by" keeps an alert from beginning anew
# when another NameNode takes over the metrics of the leader.
groups:
  - name: dfs
    rules:
      - alert: DFSNoLeader
        expr: max(dfs_namenode_leads) < 1 or absent(dfs_namenode_leads)
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "There is no leader, so nothing can be changed."
          description: "Start the servers, and check port 7000. Only if two meta-dirs are gone, see docs/runbooks/recovery.md."
      - alert: DFSNameNodeDown
        expr: max by (id) (dfs_cluster_namenode_reachable) == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "NameNode {{ $labels.id }} does not respond."
          description: "Start or replace its server; see docs/runbooks/machines.md."
      - alert: DFSMetaDirFull
        expr: max by (subject) (dfs_cluster_finding{cause="meta_dir_full"})
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "The disk of NameNode {{ $labels.subject }} is full."
          description: "Free space on that disk, but delete nothing in the meta-dir."
      - alert: DFSChunksMissing
        expr: max(dfs_namenode_chunks_missing) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $value }} chunks have no reachable replica, so some files cannot be read."
          description: "Bring the servers back; do not wipe or remove any. `dfs fsck` names the files."
      - alert: DFSPartition
        expr: max(dfs_cluster_partition) == 1
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "So many DataNodes are down that the leader assumes a network partition."
          description: "Check the switch and the power. If the machines are lost, add as many new ones."
      - alert: DFSRepairStuck
        expr: max(dfs_cluster_finding{cause=~"repair_stuck|drain_stuck|recode_stuck"})
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Chunks need another replica, and no DataNode can take one."
          description: "Bring a server back, add one, or free space."
      - alert: DFSRepairSlow
        expr: max(dfs_namenode_chunks_under_replicated) > 0
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "Chunks have lacked replicas for an hour."
          description: "This is normal after the loss of a large server. `dfs top` shows the time left."
      - alert: DFSDataNodeDown
        expr: max by (subject) (dfs_cluster_finding{cause=~"datanode_down|datanode_healed"})
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "DataNode {{ $labels.subject }} is down."
          description: "Start or replace its server; see docs/runbooks/machines.md."
      - alert: DFSDataNodeCutOff
        expr: max by (subject) (dfs_cluster_finding{cause="datanode_cut_off"})
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "DataNode {{ $labels.subject }} sends heartbeats, but cannot be reached."
          description: "Check the firewall and its address; see docs/troubleshooting.md."
      - alert: DFSDiskFailed
        expr: max by (subject) (dfs_cluster_finding{cause=~"disk_broken|disk_silent|disk_read_only"})
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "A disk of DataNode {{ $labels.subject }} has failed."
          description: "Read `dmesg`, then mount or replace the disk; see docs/runbooks/disks.md."
      - alert: DFSGatewayDown
        expr: max by (subject) (dfs_cluster_finding{cause="gateway_down"})
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "Server {{ $labels.subject }} runs, but does not serve its users."
          description: "`dfs admin server ls` shows the cause; see docs/troubleshooting.md."
      - alert: DFSGatewayFull
        expr: max by (subject) (dfs_cluster_finding{cause="gateway_full"})
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "The gateway of server {{ $labels.subject }} is full, and turns clients away."
          description: "Spread the clients over more servers, or give it more memory; see docs/limits.md."
      - alert: DFSCertificateExpired
        expr: max by (subject) (dfs_cluster_finding{cause="certificate_expired"})
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "The certificate of server {{ $labels.subject }} has expired."
          description: "Replace it; see docs/runbooks/certificates.md."
      - alert: DFSCertificateExpiring
        expr: max by (subject) (dfs_cluster_finding{cause="certificate_expiring"})
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "The certificate of server {{ $labels.subject }} expires within 14 days."
          description: "Replace it; see docs/runbooks/certificates.md."
      - alert: DFSReplicasDamaged
        expr: increase(dfs_datanode_quarantined_total[1h]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has found damaged replicas in the last hour."
          description: "The cluster repairs them. Replace the disk if it recurs."
      - alert: DFSNearlyFull
        expr: max(dfs_cluster_finding{cause="cluster_near_full"})
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "The cluster is more than 85 % full."
          description: "Delete files or add disks, since repair needs free space; see docs/runbooks/storage.md."
      - alert: DFSFull
        expr: max(dfs_cluster_finding{cause="cluster_full"})
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "The cluster is full, and refuses new files."
          description: "Delete files or add disks; see docs/runbooks/storage.md."
      - alert: DFSBucketQuotaNearlyFull
        expr: max by (bucket) (dfs_bucket_quota_used_ratio) > 0.85
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "Bucket {{ $labels.bucket }} uses more than 85 % of its quota."
          description: "`dfs quota show` on its directory says what counts. Delete objects or old versions, or raise the quota."
      - alert: DFSRolledBack
        expr: max by (subject) (dfs_cluster_finding{cause="rolled_back"})
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Most NameNodes were rolled back, and acknowledged changes may be missing."
          description: "Wipe no NameNode, and follow the status; see docs/runbooks/recovery.md."
      - alert: DFSClockWrong
        expr: max by (subject) (dfs_cluster_finding{cause="clock_wrong"})
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The clock of {{ $labels.subject }} is more than a second off."
          description: "Correct that clock; see docs/runbooks/clocks.md."
      - alert: DFSClusterTimeOff
        expr: max(dfs_cluster_finding{cause="cluster_time_off"})
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The cluster's time differs from the leader's clock, so nothing expires."
          description: "Decide which time is right; see docs/runbooks/clocks.md."
      - alert: DFSBackupFailing
        expr: max by (subject) (dfs_cluster_finding{cause=~"backup_failing|backup_old"})
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "NameNode {{ $labels.subject }} keeps no fresh backups."
          description: "Check `backup-dir`, and run `dfs admin backup` meanwhile."
      - alert: DFSOffsiteLate
        expr: max by (subject) (dfs_cluster_finding{cause=~"offsite_late|offsite_failed"})
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The off-site copy {{ $labels.subject }} is more than two intervals behind, or its last run failed."
          description: "Read the log of its `dfs offsite run`."
      - alert: DFSOpen
        expr: max(dfs_cluster_finding{cause="cluster_open"})
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "Anyone who can reach the cluster can read, change and delete everything."
          description: "Secure the cluster; see docs/runbooks/daemons.md."
      - alert: DFSAtRisk
        expr: max(dfs_cluster_state{state="at_risk"}) == 1
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "The cluster has needed attention for half an hour."
          description: "Follow the advice of `dfs status`."
