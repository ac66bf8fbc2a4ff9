// Package machine describes what a daemon runs on, so that a test can run several in one process.
// Each then has its own network, clock, disks and hostname, and none owns the process.
//
// A Machine travels in the context of the command line, because no flag may set it.
package machine
