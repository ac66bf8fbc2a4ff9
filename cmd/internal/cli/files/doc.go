// Package files has the subcommands for files and directories, and what they share: the expansion
// of patterns (glob.go, wildcard.go), tree transfers (trees.go, sides.go, filters.go), the work
// on many files at once (together.go) and the progress bar (progress.go).
//
// Start reading at commands.go. To add a subcommand, write a file like stat.go and name its
// constructor there.
package files
