// Package operator has the subcommands for those who look after a cluster: status, nodes, fsck, all of
// admin, debug, and secrets and logins. They call it through client/admin.
//
// A "server" is one 'dfs server' process: a DataNode that also runs a NameNode while it is in the
// Raft group. "Separate daemons" are NameNodes and DataNodes that run as processes of their own.
//
// A "spare" is a server without a NameNode, which takes the next vacant vote. A "key" is the identity of a user,
// with its grants; a "credential" is an S3 access key pair or a login that stands for a key.
//
// Most subcommands share these helpers:
//
//   - operate makes a RunE that gets an admin.Client. The option subcommand.Unannounced turns off the client's
//     notices that it is waiting.
//   - Run.Changes and observed read some state before and after a change, for the field "changed" of --json.
//   - subcommand.ErrReported gives the exit code 1 without a further message.
//
// Start reading at commands.go. To add a subcommand below admin, write a file like admin_forget.go and
// name its constructor in admin.go.
package operator
