// Package compat checks a dfs binary against the samples that the releases left in testdata: the
// directories of separate daemons, of one server and of three, an encrypted disk, namespace backups
// and off-site archives. It also looks for the subcommands and flags of the last release.
// Run it with 'make suite NAME=compat'.
//
// 'make compat-record RELEASE=commit' adds a release to testdata. What is there is never changed.
package compat
