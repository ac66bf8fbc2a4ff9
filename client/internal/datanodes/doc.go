// Package datanodes is the HTTP that a client speaks with DataNodes, one try at a time, and the
// record of which of them have failed a transfer. What follows from a failure is decided by the
// packages upload and download.
//
// Start reading at caller.go. batches.go lets small chunks share requests, sightings.go tells the
// NameNodes who cannot be reached, and record.go leaves those out for a while.
package datanodes
