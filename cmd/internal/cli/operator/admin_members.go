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
	maxLag         = 10_000          // log entries that a NameNode may be behind
	standstill     = 3 * time.Second // a lagging NameNode that applies nothing for this long is stuck
	standstillPoll = 100 * time.Millisecond
)

// memberRow is a member and what it says, as JSON.
type memberRow struct {
	admin.Member
	Reachable    bool   `json:"reachable"`
	Error        string `json:"error,omitempty"`
	Term         uint64 `json:"term,omitempty"`
	AppliedIndex uint64 `json:"applied_index,omitempty"`
	Lag          uint64 `json:"lag"`               // log entries that the leader had applied and it had not
	Follows      string `json:"follows,omitempty"` // whom it takes for the leader

	stuck bool // it is behind and does not move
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
		if err == nil || !dfs.Unanswered(err) {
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

// findStuck watches the members that lag, and flags those that apply no log entry within standstill.
func (r *membersReply) findStuck(ctx context.Context, c *admin.Client) {
	ctx, cancel := context.WithTimeout(ctx, standstill)
	defer cancel()
	var looking sync.WaitGroup
	for i := range r.Members {
		if row := &r.Members[i]; row.Lag > 0 {
			looking.Go(func() { row.stuck = !moves(ctx, c, row) })
		}
	}
	looking.Wait()
}

// moves tells whether the member applies another log entry before ctx ends.
func moves(ctx context.Context, c *admin.Client, row *memberRow) bool {
	for {
		v := c.ViewOf(ctx, row.Member)
		if v.Err == nil && v.View.AppliedIndex > row.AppliedIndex {
			return true
		}
		select {
		case <-ctx.Done():
			return false
		case <-time.After(standstillPoll):
		}
	}
}

// evaluate lists the problems, and counts the voters and how many more of them may fail.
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
		if m.Reachable && (!r.Leads() || m.Follows == r.Leader.ID) {
			r.Well++
		}
	}
	r.MayFail = max(-1, r.Well-(r.Voters/2+1)) // healthy voters beyond a majority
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

// verdict is the last line: who leads, and whether one more may be lost.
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
