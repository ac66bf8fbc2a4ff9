// Package fitness has the one rule for whether a member of the Raft group could lead it next.
//
// Each member reports Facts. What the group Needs follows from the facts of all. A member is fit
// when it lacks none of that. Package cluster gives a vote only to a fit member, the leader invites
// only a fit spare, and the status counts only fit voters. A transfer of the leadership goes by the Grade.
package fitness
