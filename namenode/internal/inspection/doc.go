// Package inspection answers the calls with which operators and monitors look inside
// daemons: about this NameNode, and about a DataNode, which knows no keys and so is
// asked in the caller's place. None of them needs a leader.
//
// Where to start: Endpoints.
package inspection
