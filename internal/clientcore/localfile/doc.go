// Package localfile is the local end of a transfer: it writes a file so that a failure leaves
// what was there, and reads one so that a change meanwhile is noticed. It calls no cluster.
//
// The "place" of a download is its destination after symbolic links are resolved. The download writes a partial
// file in the same directory, and renames that to the place when it is complete.
//
// Start reading at localfile.go (what a name stands for), then partial.go (the partial file, from which a
// download resumes) and source.go (the file that an upload reads).
package localfile
