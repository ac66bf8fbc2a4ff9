// Package subcommand is the base of every subcommand of the command line: a Run has the streams and
// the global flags of one run of a program, makes its client, and chooses its exit code.
//
// A subcommand parses its arguments, gets a client.Client from Run.With, calls it, and prints what
// came of it: for people, or with --json as the objects of docs/http-api.md. Errors go up to
// Run.Execute, which prints one line and chooses the exit code: 0 for done, 1 for failed, 2
// for a wrong command line, 3 when nobody could be asked.
//
// Start reading at run.go; client.go finds the cluster and the credential, and status.go asks
// a cluster that may have no leader. logins.go keeps the clusters that a user has logged in to, with
// the user's keys, in ~/.config/dfs/config.yaml.
package subcommand
