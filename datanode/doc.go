// Package datanode is one DataNode: it keeps chunks in data directories, serves
// them over plain HTTP, passes them on to other DataNodes, and tells the
// NameNodes what it holds.
//
// Start reading at DataNode (start and shutdown), then server.go (what every
// request goes through), put.go and forward.go (uploads), get.go (downloads), and
// heartbeat.go (the reports). Package maintenance carries out the leader's commands, and looks for damage.
//
// # Terms
//
// A slot is the permission to run one request of a kind (slots.go). While a request waits for its client, it may be
// cut off for another that needs the slot. An account reserves memory from the budget that all requests share.
// A stripe is a group of erasure-coded chunks, its shards. Two shards of one stripe on the same node are a pair: each
// is the other's partner, and they belong on different disks. The standing of a node is whether the NameNodes accept
// it. Its incarnation counts its starts.
//
// # Writing
//
// The body of a PUT goes into a temporary file. When the request names further
// nodes, another goroutine reads that file as it grows and sends it to the
// first of them, together with the names of the rest. So a slow or dead node
// further down neither slows the local write nor costs memory, all disks of a
// pipeline fsync at the same time, and a node that fails is passed over: the
// file is there to begin again with the next one. The response names the nodes
// that hold the chunk durably. A small chunk is received into memory, and is
// written and passed on from there. Going around a node that is merely slow is left
// to the client, which sends hedged PUTs to each node of a pipeline that takes too long.
//
// Nodes are named by ID and never by address: the addresses come from the
// NameNodes alone, so nobody can make a DataNode call a stranger.
//
// Chunks are taken only by a node whose identity a NameNode has accepted since
// the node started. A copied data directory is refused there, and what it
// stored would be looked for at the original.
//
// # Data directories
//
// A node serves before its directories have been read: it looks single chunks up on
// the disks, and takes new ones as soon as its segments are loaded. What is not known
// yet is neither reported nor denied: such requests get Unavailable, and no inventory
// is begun. /ready fails until the inventory is complete.
//
// # Reporting
//
// One goroutine sends heartbeats, one at a time. A heartbeat that was not
// answered is never repeated as it was; its changes go into the next one, under a
// higher number. Whenever the count or the digest of the chunks differs from what
// the NameNodes expect, they ask for the full inventory. Each heartbeat then carries
// one page of the inventory, besides the latest changes.
//
// # Lock order
//
// directory.asking (one request for the DataNodes' addresses at a time) is held during that
// request, and while directory.mu is taken. slots.mu is held while the deadline of a
// connection is set. Nothing is taken or called under directory.mu, gate.mu, standing.mu and
// tail.mu. Under arrivals.mu only contexts are canceled.
package datanode
