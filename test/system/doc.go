// Package system runs the random histories of test/testbed/scenario on real processes: with
// network namespaces, small ext4 disks that lose what was not synced, and mounts through the kernel.
// It has only tests; run them with 'make suite NAME=system', as docs/dev/testing.md describes.
//
// Time is real, so the servers' periods are short: a day lasts 20 seconds. The shipped defaults,
// and faults that last minutes, are left to cmd/internal/simulation.
package system
