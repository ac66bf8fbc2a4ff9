// Package eligibility has the one rule for whether a member of the Raft group could lead it next.
//
// Each member reports Facts. What the group Needs follows from the facts of all. A member is eligible
// when it lacks none of that. Package cluster gives a vote only to an eligible member, the leader invites
// only an eligible spare, and the status counts only eligible voters. A transfer of the leadership goes by the Grade.
package eligibility
