# The keys are the flags of 'dfs datanode --help'. After a change: dfs config check /etc/dfs/datanode.yaml
#
# As it is, this DataNode serves the NameNode on this machine. For a cluster of several machines,
# set id, self and namenode BEFORE the first start: the data directories keep the ID.
datanode:
  id: dn1
  # self: http://host1:9000
  namenode:
    - https://localhost:8000
  data-dir: # one on each disk, owned by the user dfs
    - /var/lib/dfs/data
  secret-file: /etc/dfs/secret # without a NameNode on this machine: /etc/dfs/join, from 'dfs secret join'
  # rack: rack1
