// Package simulation runs whole clusters of 'dfs server' inside one test, in virtual time and with
// the shipped defaults. Each server is a call of cli.Main on a simulated machine, and so is each
// command of the operator. Only tests import it.
//
// Start reading at Bed, which must be used inside virtual.Run.
package simulation
