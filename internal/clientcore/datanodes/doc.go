// Package datanodes is the HTTP that a client speaks with DataNodes, one try at a time, and the
// record of which of them have failed a transfer. What follows from a failure is decided by the
// packages upload and download.
//
// Start reading at caller.go. batches.go lets small chunks share requests, sightings.go reports unreachable
// DataNodes to the NameNodes, and record.go leaves failed DataNodes out for a while. local.go puts the
// DataNode on the client's machine first. stream.go sends a chunk whose buffer still fills.
// buffers.go keeps the buffers of chunks from one transfer to the next, and bounds how many each has.
//
// A DataNode is slow only by comparison: with the other replicas of the same chunk, and with what
// is usual for this client. So a slow client or a uniformly slow cluster costs no replica.
// straggler.go gives up on a replica that lags behind the others, hedge.go finds it in a pipeline,
// and slow.go remembers it for all transfers of the client. lag.go has the rule by which reads and
// writes are hedged: repeated on another connection while the first request still runs.
package datanodes
