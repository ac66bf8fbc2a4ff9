// Package cli makes the programs of the command line: `dfs`, and the three classic commands
// made of parts of it. It owns the process (signals, timers), which subcommands each program has,
// and the subcommands that are about this machine: server, the separate daemons, mount, config, doctor, man and version.
//
// The other subcommands are in the packages files, buckets, operator, sites and bench, and all build on
// package subcommand. How a daemon is run is package daemon, and a server package server.
//
// Start reading at main.go. The tests here run the programs from outside, with all their subcommands.
package cli
