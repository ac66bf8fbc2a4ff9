// Package daemon runs a NameNode, a DataNode, a gateway, or a whole cluster for a first look, as a
// process: it keeps the log from holding anybody up, heeds signals, and ends the process in a
// bounded time, whatever hangs. Package roles reads their settings, and package server is 'dfs server'.
//
// Start reading at Serve in daemon.go. logsink.go has the log that never blocks.
// group.go runs several daemons in one process, as
// devcluster.go does for 'dfs dev'. renew.go makes the meta-dir of a NameNode anew: restore and
// recover; renewserver.go has what is special on a server.
package daemon
