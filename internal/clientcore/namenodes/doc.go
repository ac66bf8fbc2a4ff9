// Package namenodes makes the metadata requests of a client. It bounds each by the timeout, batches
// concurrent ones, and repeats a request with the resolved path if a symbolic link is in the way. Which
// NameNode leads is the business of internal/rpc/leader.
//
// Start reading at caller.go, then batches.go and links.go. logins.go lets a client that runs with
// a login go on with the next login of the same user.
package namenodes
