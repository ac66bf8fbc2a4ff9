// Package batch lets those who ask for something at the same time share the way there:
// changes share a log entry, commits a request to a DataNode, and the small files of a
// client a request.
//
//   - batcher.go: the queue, and the goroutines that carry it away
//   - lane.go: a client's Batcher for one kind of frame to one server
package batch
