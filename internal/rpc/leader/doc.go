// Package leader calls NameNodes by HTTP and follows the leader.
//
// A Caller is given the addresses of some NameNodes. A call (Caller.Do) consists of tries, each of which is one HTTP
// request to one NameNode. The first try goes to the last known leader. A "not leader" response carries a hint, the
// address of the leader, and a NameNode that does not respond is skipped. The call makes rounds over all addresses
// until it has a final response or its context ends. A mutation carries the same request ID in every try, so that a
// retry is safe even when only the response was lost.
//
// The Caller learns the members of the group while it works: it goes on when
// all the NameNodes it was configured with have been replaced one by one.
//
// Start reading at Caller.Do; endpoints.go is what a Caller knows of the
// NameNodes, try.go is one request and what its response means, failover.go ends a
// try when the leadership has moved, and batched.go lets the first tries of many calls
// share a request.
package leader
