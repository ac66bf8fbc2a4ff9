// Package files has the subcommands for files and directories, and what they share: the expansion
// of patterns (glob.go), the prediction behind --dry-run (preview.go), tree transfers (trees.go)
// and the progress bar.
//
// Start reading at commands.go. To add a subcommand, write a file like stat.go and name its
// constructor there.
package files
