// Package batch combines concurrent requests into batches: changes share a log entry, commits
// share a request to a DataNode, and the small files of a client share a request.
//
//   - batcher.go: the queue, and the goroutines that send its batches
//   - lane.go: a client's Batcher for one kind of frame to one server
package batch
