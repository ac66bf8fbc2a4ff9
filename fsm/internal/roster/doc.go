// Package roster is what the replicated state knows of NameNodes: where each is, which
// meta-dir and which process it is, and how much it has acknowledged. Raft's configuration
// says who votes; the roster keeps a copy or an old meta-dir from passing for a voter.
package roster
