// Package files has the subcommands for files and directories, and what they share: the expansion
// of patterns (glob.go, wildcard.go), tree transfers (trees.go, sides.go, filters.go), the work
// on many files at once (together.go) and the progress bar (progress.go).
//
// A subcommand gets its client from subcommand.Run.With. eachPath, eachChange and eachSetting (paths.go) expand its
// patterns, and call a function for each path; the last two also print the result for --json. Run.Changes and
// printChanged tell in that JSON whether anything has changed. A dry run asks a client.Preflight whether each step
// would succeed.
//
// The caller's "key" is its access key, and a "grant" is a right of that key on a path. dfs.Hidden tells whether an
// error is about something that the key may not read. In versions*.go, "key" is the key of an S3 object instead.
//
// Start reading at commands.go. To add a subcommand, write a file like stat.go and name its
// constructor there.
package files
