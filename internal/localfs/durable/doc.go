// Package durable writes files so that a power cut leaves either the old or the new content, complete. It never
// opens what already lies at the path, so a FIFO there cannot block it.
package durable
