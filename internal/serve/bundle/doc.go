// Package bundle serves POST /bundle: several small HTTP requests in one. Clients of 0.5.0 and
// earlier send bundles; this version sends the batches of package frame instead.
//
// A Handler serves the requests of a bundle one after the other, each as if it had come alone, and then
// sends the responses. recorder.go has the bounds on memory and work, and wire.go the format.
package bundle
