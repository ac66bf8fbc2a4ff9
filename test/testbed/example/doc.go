// Package example gives the examples of the packages for users a cluster to run against.
package example
