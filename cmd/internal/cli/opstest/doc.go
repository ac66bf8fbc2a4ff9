// Package opstest tests the subcommands for operators against secured in-process clusters whose
// daemons and disks the tests reach into: scrub, locate, log levels, the debug bundle, and backups
// in a bucket. It holds only tests.
package opstest
