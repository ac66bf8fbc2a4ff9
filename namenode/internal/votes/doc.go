// Package votes is how the leader decides which servers are members of the Raft group.
//
// A vote moves in one order: the leader invites a spare, the spare joins without a vote, package
// cluster gives it one when it is fit, and only then is the old member removed. So a spare
// that cannot join costs nothing, and no step lowers the number of voters that may fail.
//
// The plan is in the leader's memory only. A new leader derives it again from the status.
//
// plan.go has the rule, as a pure function. keeper.go feeds it with statuses and carries it out.
// readmit.go has an operator's orders for servers that are kept out.
// The states of a server's vote are listed in server/rejoin.go.
package votes
