// Package daemon is what the command line does to run a server, a NameNode, a DataNode, a gateway, or a whole
// cluster for a first look: it reads the flags, keeps the log from holding anybody up,
// heeds signals, and ends the process in a bounded time, whatever hangs.
//
// Start reading at serve in daemon.go; the flags are in namenode.go, datanode.go and gateway.go.
// roles.go runs several of them in one process, as devcluster.go does for 'dfs dev'.
// 'dfs server' is servercommand.go (flags), serversetup.go (the first start), serverplan.go (the settings
// of its roles), server.go (running them), servervoter.go (its NameNode) and serveraccess.go (the env file).
// serverplace.go is its name and address, reinstall and removal; serverreport.go is what its heartbeats say.
// serverdisks.go keeps track of its disks, and serverseed.go is what only a new cluster gets.
// Each role has one loader of settings (source.go). config.go and servercheck.go use them without a start.
// renew.go makes the meta-dir of a NameNode anew: restore and recover; renewserver.go has what is special on a server.
package daemon
