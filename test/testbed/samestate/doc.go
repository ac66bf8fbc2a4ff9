// Package samestate checks that the NameNodes of a test have the same state, byte for byte.
package samestate
