// Package localfile is the local end of a transfer: it writes a file so that a failure leaves
// what was there, and reads one so that a change meanwhile is noticed. It calls no cluster.
//
// Start reading at localfile.go (what a name stands for), then partial.go (the file beside the
// place, from which a download resumes) and source.go.
package localfile
