// Package peers starts other systems, for benchmarks and for tests of imports. They use fixed ports,
// so the test must run in a network namespace of its own. It is skipped otherwise, and when a
// program is missing. The processes end with the test.
package peers
