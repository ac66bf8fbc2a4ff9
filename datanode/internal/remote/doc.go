// Package remote is how a DataNode reads a chunk from another: the request, its timeouts and its
// errors. The caller verifies the bytes.
package remote
