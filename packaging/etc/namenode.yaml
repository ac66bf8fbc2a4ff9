# The keys are the flags of 'dfs namenode --help'. After a change: dfs config check /etc/dfs/namenode.yaml
#
# As it is, this NameNode is a cluster of its own, for this machine. For a group, set id and peers
# BEFORE the first start: the meta-dir keeps both.
namenode:
  id: nn1
  meta-dir: /var/lib/dfs/meta
  secret-file: /etc/dfs/secret # dfs secret new > /etc/dfs/secret, and the same file on all NameNodes
  # peers:
  #   - nn1=host1:7000@https://host1:8000
  #   - nn2=host2:7000@https://host2:8000
  #   - nn3=host3:7000@https://host3:8000
  # backup-dir: /backup/dfs
  # audit-file: /var/log/dfs/namenode-audit.json
