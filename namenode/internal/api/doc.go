// Package api receives the calls of a NameNode over HTTP and answers them: who is
// served while memory and places last, what every caller must get right, whether this
// NameNode may answer at all, and how an error, a long answer or a file is sent. What is
// answered, Handlers say; they are made without a server, and tested without one.
//
//   - server.go: what happens around every call, and the one place where an error
//     becomes an answer
//   - caller.go: who calls, as a Guard has found out
//   - admit.go: places and memory for calls
//   - answer.go, file.go, feed.go: how answers are sent
//   - batch.go: how the items of a batch become calls
//   - asked.go: by what a request is known when it comes again
//
// keyShares.mu is a leaf lock.
package api
