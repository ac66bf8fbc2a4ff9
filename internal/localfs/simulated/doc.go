// Package simulated is a mount table for tests without root. A plain directory in it counts as a
// file system of its own, with the size and the free space that the test says.
package simulated
