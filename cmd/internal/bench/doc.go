// Package bench measures a running cluster from the outside, as its clients see
// it. Start reading at Run, which lets workers repeat an operation and counts;
// works.go has the operations, servers.go asks the daemons what it cost them.
//
// Failover and Recover kill a daemon while a background load (pulse.go) goes on. A client
// cannot kill a daemon, so their caller supplies the functions for that (Faults).
//
// command.go is the subcommand 'dfs bench': its flags, the order of its measurements,
// and their table. command_faults.go has the measurements that kill daemons.
//
// Each benchmark works in a directory of its own (a Field), which is removed afterwards.
package bench
