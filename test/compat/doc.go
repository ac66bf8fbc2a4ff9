// Package compat checks a dfs binary against what each release left in testdata: its
// subcommands and flags, the directories of a small cluster that it wrote, and from 0.6.0 on a
// server's directory and off-site archives, and from 0.8.0 on an encrypted disk with settings of the
// cluster. It also builds and runs a program that was written for the first release.
// Run it with 'make suite NAME=compat'.
//
// 'make compat-record RELEASE=commit' adds a release to testdata. What is there is never changed.
package compat
