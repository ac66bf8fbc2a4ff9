// Package compaction decides which parts of a fragmented file are rewritten, and how a file with
// extents is cut into whole chunks for clients that know none. It only computes: package duties has
// the DataNodes do the work.
//
// Start reading at Plan.
package compaction
