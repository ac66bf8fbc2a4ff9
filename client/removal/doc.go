// Package removal takes a server out of a cluster: it drains it, takes its vote, locks it out and
// forgets it, in the order that its state allows. 'dfs admin server remove' and the dashboard share it.
package removal
