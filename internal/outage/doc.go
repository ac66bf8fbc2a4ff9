// Package outage lets work that must not be abandoned outlast an outage of the cluster.
//
// A mount has accepted a write long before it commits it, so a timeout must not end the commit. Under a
// persistent context a request keeps its request ID and is retried until the cluster responds, so it takes
// effect once. The timeout only marks it as stalled in a Monitor, which tells those who wait for it to give up.
package outage
