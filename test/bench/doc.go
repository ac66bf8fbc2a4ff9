// Package bench measures clusters of 'dfs server' beside other systems, and writes the tables of
// docs/performance.md and docs/dev/benchmarks.md. scripts/bench.sh runs it.
//
// Start reading at the workloads in runner_test.go. A workload names the systems that take turns. Each
// turn starts on an empty cluster and records figures. The figures of a workload are one results
// file, and one table. Nothing here asserts a timing: a missed aim is reported.
package bench
