// Package waiting is how a transfer waits so that the end of its context stops it: for a time,
// for a turn, and for a stream of the caller that blocks. It also says what the error of an
// interrupted transfer is, and after which errors it is worth another try.
//
// Start reading at interruption.go.
package waiting
