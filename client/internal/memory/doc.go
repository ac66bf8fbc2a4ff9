// Package memory keeps the buffers of a client from one transfer to the next, and bounds how many
// each transfer has at once.
//
// Start reading at Buffers.
package memory
