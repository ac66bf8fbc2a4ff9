// Package benchmark is the verb dfs bench: its flags, the order of its measurements, and their
// table. What is measured, and how, is package cmd/internal/bench.
//
// Start reading at bench.go; faults.go has the measurements that kill daemons.
package benchmark
