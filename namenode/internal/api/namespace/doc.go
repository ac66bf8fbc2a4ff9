// Package namespace serves the requests for files, directories, and the chunks in them. It reads and changes the
// replicated state, and has the leader place and repair chunks. Its tests need neither Raft nor a network.
//
//   - namespace.go: what the handlers need, and the table of their routes
//   - files.go: directories, listings, and where a file lies
//   - downloads.go: what lets a download outlast the replacement of its file
//   - changes.go: the requests that are one command each; queries.go: trees, usage, trash and locks
//   - events.go: watching
//   - uploads.go: a file from its first chunk to the commit; putfile.go: a small one
//   - write.go: edits in place; extents.go: how files with extents are described
//   - commit.go: how the chunks of all three are verified and committed once
//   - verify.go, noderequests.go: how DataNodes are asked before a commit
//   - fsck.go: what is told about chunks that are not as they should be
//   - kept.go: chunks that are kept aside after a restore or recovery
//
// Terms that the files share:
//
//   - Apply is the state machine's execution of a proposed command. It remembers results, so that a retry of a
//     request gets the same one.
//   - A pool is an upload of the leader's own, whose chunk IDs it hands out for small files (putfile.go).
//   - A batch is one HTTP request with many items. An item that gets frame.ErrAlone is sent again as a plain request.
//   - A handler's parameter c is the HTTP request. c.By is the caller, c.Account is charged for the request's memory,
//     and c.Shown makes a path relative to the root of the caller's key, or "" if it lies outside.
//   - A handler may return a reply together with an error. The error then counts, and the reply is dropped.
//
// Lock order: an upload's lock in commitLocks, which is held during queries to DataNodes and proposals, then one of
// the leaf locks commitLocks.mu and nodeRequests.mu. The slot Current.Surveys, for one scan of all chunks, comes before
// the locks of package leader and the state.
package namespace
