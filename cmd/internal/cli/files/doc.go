// Package files has the verbs on files and directories, with one file for each, and what they
// share: patterns and their completion (paths.go), trees (trees.go) and the progress bar.
//
// Start reading at commands.go. To add a verb, write a file like stat.go and name its
// constructor there.
package files
