// Package waiting decides how long a client's work waits, and after which errors another try is worthwhile.
//
// A transfer waits so that the end of its context stops it: for a slot (semaphore.go), and for a stream of the
// caller that blocks (interruption.go).
//
// Work that must not be abandoned outlasts an outage of the cluster (outage.go). A mount has accepted a write long
// before it commits it, so a timeout must not end the commit. Under a persistent context a request keeps its request
// ID and is retried until the cluster responds, so it takes effect once. The timeout only marks the request as
// stalled in an OutageMonitor, which tells those who wait for it to give up.
package waiting
