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
// Lock order: an upload's lock in commitLocks, which is held during queries to DataNodes and proposals, then one of
// the leaf locks commitLocks.mu and requests.mu. The slot Current.Surveys, for one scan of all chunks, comes before
// the locks of package leader and the state.
package namespace
