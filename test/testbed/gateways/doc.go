// Package gateways is for the tests of gateways and of the mount: a cluster in the test's process,
// a gateway to it, and keys. The end of the test takes all of it down.
package gateways
