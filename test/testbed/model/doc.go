// Package model does random things to a directory of a cluster and to a local one, and compares
// them: the kernel is the model. It is for tests.
package model
