// Package batch combines concurrent requests into batches.
//
// Deprecated: It remains for programs written against 0.2.0.
package batch

import "github.com/dfs-go/dfs-go/internal/batch"

// Batcher combines requests Q, and gives each its response A.
type Batcher[Q, A any] = batch.Batcher[Q, A]

// Workers are the goroutines of a Batcher.
type Workers = batch.Workers

// ErrClosed says that a request was not accepted, because its Workers are closed.
var ErrClosed = batch.ErrClosed
