// Package member has the types that describe the members of a Raft group: a Peer of the list that an
// operator writes, the Info that a NameNode gives of itself, the Incarnation that
// tells two processes of one member apart, and the Levels that a binary reads.
// It knows nothing of connections, of files, or of Raft's state.
package member
