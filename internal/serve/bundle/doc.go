// Package bundle serves POST /bundle: several small HTTP requests in one. Clients of 0.5.0 and
// earlier send bundles; this version sends the batches of package frame instead.
//
// A Handler serves each request of a bundle as if it had come alone, and sends each response
// when it is ready. handler.go has the bounds on memory and work, and wire.go the format.
package bundle
