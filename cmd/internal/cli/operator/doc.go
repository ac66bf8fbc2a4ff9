// Package operator has the subcommands for those who look after a cluster: status, nodes, fsck, all of
// admin, debug, and secrets and logins. They call it through client/admin.
//
// Start reading at commands.go. To add a subcommand below admin, write a file like admin_forget.go and
// name its constructor in admin.go.
package operator
