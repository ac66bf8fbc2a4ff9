// Package namenodes makes the metadata calls of a client: each within the timeout, those that
// come in crowds in batches, and again along the symbolic links that are in the way. Which
// NameNode leads is the business of internal/rpc/leader.
//
// Start reading at caller.go, then batches.go and links.go. logins.go lets a client that runs with
// a login go on with the next login of the same user.
package namenodes
