// Package compat checks a dfs binary against what each release left in testdata: its
// subcommands and flags, and the directories of a small cluster that it wrote. It also builds
// and runs a program that was written for the first release. Run it with 'make compat'.
//
// 'make compat-record RELEASE=commit' adds a release to testdata. What is there is never changed.
package compat
