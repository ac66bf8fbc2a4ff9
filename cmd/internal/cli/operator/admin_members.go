package operator

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/cmd/internal/cli/display"
	"github.com/dfs-go/dfs-go/cmd/internal/cli/subcommand"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

const (
	maxLag     = 10_000          // log entries that a NameNode may be behind
	stuckAfter = 3 * time.Second // a lagging NameNode that applies nothing for this long is stuck
	stuckPoll  = 100 * time.Millisecond
)

// memberRow is a member of the Raft group with its own view of the group, as JSON.
type memberRow struct {
	admin.Member
	Reachable    bool   `json:"reachable"`
	Error        string `json:"error,omitempty"`
	Term         uint64 `json:"term,omitempty"`
	AppliedIndex uint64 `json:"applied_index,omitempty"`
	Lag          uint64 `json:"lag"`               // log entries that the leader has applied and this member has not
	Follows      string `json:"follows,omitempty"` // the ID of the leader, according to this member

	stuck bool // it lags, and has applied nothing for stuckAfter
}

// membersReply is an admin.Group with more about each member.
type membersReply struct {
	admin.Group
	Members  []memberRow `json:"members"`
	Agree    bool        `json:"agree"`    // there is no problem
	Problems []string    `json:"problems"` // sentences
	Voters   int         `json:"voters"`
	Well     int         `json:"well"`     // voters that answer and follow the leader
	MayFail  int         `json:"may_fail"` // further voters that may fail; -1 if the majority is lost
}

func adminMembers(run *subcommand.Run) *cobra.Command {
	command := &cobra.Command{
		Use:   "members",
		Short: "Show the members of the Raft group",
		Long: `Show the members of the Raft group. Each NameNode reports its own view, which shows
who lags, who is unreachable, and whether they agree. No leader is needed.
A member needs attention if it does not respond, follows another leader or none,
has applied nothing, is stalled or more than 10,000 log entries behind, or cannot
be reached by the others at its address.

` + exitHelp,
		Example: "  dfs admin members",
		Args:    cobra.NoArgs,
		RunE: operate(run, func(ctx context.Context, c *admin.Client, _ []string) error {
			group, views, err := askMembers(ctx, run, c)
			if err != nil {
				return err
			}
			reply := describe(group, views)
			reply.findStuck(ctx, c)
			reply.evaluate()
			if err := printMembers(run, reply); err != nil {
				return err
			}
			if !reply.Agree {
				return subcommand.ErrReported
			}
			return nil
		}, subcommand.Unannounced),
	}
	return command
}

// askMembers asks for the Raft group and each member's view of it. It retries briefly while no NameNode responds.
func askMembers(ctx context.Context, run *subcommand.Run, c *admin.Client) (admin.Group, []admin.MemberView, error) {
	ctx, cancel := context.WithTimeout(ctx, run.Timeout)
	defer cancel()
	for begun := time.Now(); ; {
		group, views, err := c.Members(ctx)
		if !dfs.Unanswered(err) { // a success, or an error that a retry would not cure
			return group, views, err
		}
		if ctx.Err() != nil || time.Since(begun) > subcommand.StatusTimeout {
			return group, views, subcommand.NoResponse(err)
		}
		select {
		case <-ctx.Done():
		case <-time.After(pollInterval):
		}
	}
}

// describe makes a row for each member from its own view, and computes its lag behind the leader.
func describe(group admin.Group, views []admin.MemberView) membersReply {
	reply := membersReply{Group: group, Members: []memberRow{}, Problems: []string{}}
	for _, v := range views {
		row := memberRow{Member: v.Member, Reachable: v.Err == nil, Term: v.View.Term, AppliedIndex: v.View.AppliedIndex}
		for _, m := range group.Members { // the leader's record of a member is the newest
			if m.ID == v.ID {
				row.Member = m
			}
		}
		if v.View.Leader != nil {
			row.Follows = v.View.Leader.ID
		}
		if v.Err != nil {
			row.Error = v.Err.Error()
		} else if group.Leads() && row.AppliedIndex < group.AppliedIndex {
			row.Lag = group.AppliedIndex - row.AppliedIndex
		}
		reply.Members = append(reply.Members, row)
	}
	return reply
}

// findStuck watches the members that lag, and flags those that apply no log entry within stuckAfter.
func (r *membersReply) findStuck(ctx context.Context, c *admin.Client) {
	ctx, cancel := context.WithTimeout(ctx, stuckAfter)
	defer cancel()
	var watchers sync.WaitGroup
	for i := range r.Members {
		if row := &r.Members[i]; row.Lag > 0 {
			watchers.Go(func() { row.stuck = !advances(ctx, c, row) })
		}
	}
	watchers.Wait()
}

// advances tells whether the member applies another log entry before ctx ends.
func advances(ctx context.Context, c *admin.Client, row *memberRow) bool {
	for {
		v := c.ViewOf(ctx, row.Member)
		if v.Err == nil && v.View.AppliedIndex > row.AppliedIndex {
			return true
		}
		select {
		case <-ctx.Done():
			return false
		case <-time.After(stuckPoll):
		}
	}
}

// evaluate lists the problems, and counts the voters and how many more of them may fail. r.Leads() stands for "there
// is a leader", because the Group comes from the leader whenever that responds.
func (r *membersReply) evaluate() {
	if !r.Leads() {
		r.Problems = append(r.Problems, "There is no leader: an election is under way, or a majority is down.")
	}
	for _, m := range r.Members {
		problem := r.problemOf(m)
		if problem != "" {
			r.Problems = append(r.Problems, fmt.Sprintf("%s %s", m.ID, problem))
		}
		if m.Role == admin.RoleNonvoter {
			continue
		}
		r.Voters++
		strays := r.Leads() && m.Follows != r.Leader.ID // there is a leader, and this voter does not follow it
		if m.Reachable && !strays {
			r.Well++
		}
	}
	majority := r.Voters/2 + 1
	r.MayFail = max(-1, r.Well-majority)
	r.Agree = len(r.Problems) == 0
}

// problemOf returns what is wrong with a member, as the rest of a sentence.
func (r *membersReply) problemOf(m memberRow) string {
	switch {
	case !m.Reachable:
		return fmt.Sprintf("does not respond: %s; check that it is running", m.Error)
	case r.Leads() && m.Follows == "":
		return "follows no leader: check that it can reach the others"
	case r.Leads() && (m.Follows != r.Leader.ID || m.Term != r.Term):
		return fmt.Sprintf("follows %s in term %d, not %s in term %d: check that it can reach the others", m.Follows, m.Term, r.Leader.ID, r.Term)
	case m.AppliedIndex == 0:
		return "has applied nothing: check its log, and that the others can reach it at " + m.RaftAddr
	case m.stuck:
		return fmt.Sprintf("is %d log entries behind and stalled: check its log, and that the others can reach it at %s", m.Lag, m.RaftAddr)
	case m.Lag > maxLag:
		return fmt.Sprintf("is %d log entries behind: it is catching up, or too slow", m.Lag)
	case m.Problem != "":
		return fmt.Sprintf("has a problem: %s", m.Problem)
	}
	return ""
}

func printMembers(run *subcommand.Run, reply membersReply) error {
	if run.JSON {
		return run.PrintJSON(reply)
	}
	t := display.NewTable(run.Stdout)
	t.Row("ID", "ROLE", "REACHABLE", "FOLLOWS", "TERM", "APPLIED", "LAG", "INCARNATION", "VERSION", "URL", "RAFT")
	for _, m := range reply.Members {
		incarnation := ""
		if m.Incarnation > 0 {
			incarnation = fmt.Sprint(m.Incarnation)
		}
		if m.Reachable {
			t.Row(m.ID, m.Role, "yes", m.Follows, m.Term, m.AppliedIndex, m.Lag, incarnation, m.Version, m.URL, m.RaftAddr)
		} else {
			t.Row(m.ID, m.Role, "no", "", "", "", "", incarnation, m.Version, m.URL, m.RaftAddr)
		}
	}
	if err := t.Flush(); err != nil {
		return err
	}
	return run.PrintLines(append(reply.Problems, verdict(reply)))
}

// verdict returns the last line of the output: who leads, and how many more voters may fail.
func verdict(reply membersReply) string {
	leads := ""
	switch {
	case reply.Agree:
		leads = fmt.Sprintf("All agree: %s is the leader in term %d. ", reply.Leader.ID, reply.Term)
	case reply.Leads():
		leads = fmt.Sprintf("%s is the leader in term %d, but there are problems. ", reply.Leader.ID, reply.Term)
	}
	responses, voters := reply.Well, reply.Voters
	switch {
	case reply.MayFail < 0:
		return leads + fmt.Sprintf("%d of %d respond: a majority is missing.", responses, voters)
	case reply.MayFail == 0:
		return leads + fmt.Sprintf("%d of %d respond: no more may fail.", responses, voters)
	case reply.MayFail == 1:
		return leads + fmt.Sprintf("%d of %d respond: one more may fail.", responses, voters)
	}
	return leads + fmt.Sprintf("%d of %d respond: %d more may fail.", responses, voters, reply.MayFail)
}
