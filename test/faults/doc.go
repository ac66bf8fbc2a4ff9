// Package faults holds the cluster's promises against faults: it starts real
// processes, loads them, harms them, and then compares what was acknowledged with
// what is there. See docs/dev/testing.md.
//
// It runs with 'make suite NAME=faults', which passes -faults, and is skipped
// otherwise. Every run prints its seed; -seed repeats the choice of faults (not
// their exact timing).
package faults
