// Package roles loads, describes and checks the settings of a NameNode, a DataNode and a gateway,
// from flags, variables and a config file. These three are the roles. A role runs as a separate
// daemon, or beside other roles in a host command: 'dfs server' or 'dfs dev'.
//
// Start reading at Loader in source.go. The flags are in namenode.go, datanode.go and gateway.go;
// those for settings of the cluster derive from package clusterconfig (local.go).
// description.go and check.go validate them without a start. protocols.go is the gateway that they describe.
package roles
