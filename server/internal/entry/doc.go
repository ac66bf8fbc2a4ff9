// Package entry is what a machine does on the network to become a server of a cluster: it
// redeems a token, finds its addresses (address.go) and its name (name.go), proves that the others reach it
// (reach.go), and asks for a vacant place in the Raft group (cluster.go). secret.go is its report for rotations.
// It writes no file.
package entry
