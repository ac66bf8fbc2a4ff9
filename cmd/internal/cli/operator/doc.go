// Package operator has the subcommands for those who look after a cluster: status, nodes, fsck, all of
// admin, debug, and secrets and logins. They call it through client/admin.
//
// A "server" is one 'dfs server' process: a DataNode that also runs a NameNode while it is in the
// Raft group. "Separate daemons" are NameNodes and DataNodes that run as processes of their own.
//
// Start reading at commands.go. To add a subcommand below admin, write a file like admin_forget.go and
// name its constructor in admin.go.
package operator
