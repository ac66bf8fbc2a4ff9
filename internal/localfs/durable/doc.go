// Package durable writes files that a power cut leaves whole, old or new, and that
// wait for nobody, whatever lies in their place.
package durable
