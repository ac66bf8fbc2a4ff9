package admin

import (
	"context"
	"strings"
	"sync"
	"time"

	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/internal/rpc/leader"
)

// This file asks the NameNodes for their Raft group. Each is asked directly, so no leader is needed.

const probeTimeout = 3 * time.Second // of one request to one daemon

// Address is where a daemon is. Only a NameNode has a RaftAddr.
type Address struct {
	ID       string `json:"id"`
	RaftAddr string `json:"raft_addr,omitempty"`
	URL      string `json:"url"`
}

// Roles of a member of the Raft group.
const (
	RoleLeader   = "leader"
	RoleVoter    = "voter"
	RoleNonvoter = "nonvoter"
)

// Member is a NameNode of the group.
type Member struct {
	ID       string `json:"id"`
	URL      string `json:"url"`
	RaftAddr string `json:"raft_addr"`
	Role     string `json:"role"`

	// What follows is known to the leader alone, from dialling the member.
	Incarnation uint64 `json:"incarnation,omitempty"` // counts the member's starts
	Version     string `json:"version,omitempty"`
	Problem     string `json:"problem,omitempty"` // a sentence: it cannot be reached, or its clock is wrong
}

// Group is the group as one NameNode knows it. Leader is nil while there is
// none.
type Group struct {
	ClusterID    string   `json:"cluster_id"`
	Generation   uint64   `json:"generation"` // raised by a restore or a recovery; compare it before the term
	Term         uint64   `json:"term"`
	NodeID       string   `json:"node_id"`       // who answers
	AppliedIndex uint64   `json:"applied_index"` // the last log entry that it has applied
	Leader       *Address `json:"leader"`
	Members      []Member `json:"members"`

	EncryptionRequired bool `json:"encryption_required,omitempty"` // all directories are encrypted at rest
}

// Leads tells whether the NameNode that answered takes itself for the leader.
func (g *Group) Leads() bool { return g.Leader != nil && g.Leader.ID == g.NodeID }

// MemberView is a member of the group, and what it says of the group itself.
type MemberView struct {
	Member
	View Group // zero when Err is set
	Err  error // why it could not be asked
}

// Members returns the Raft group as the leader knows it or, if no leader responds, as another NameNode does. It also
// returns each member's own view. The NameNodes are asked in parallel and without retries, so that one that hangs
// does not hold up the others. The error is client.ErrUnavailable if none of the known NameNodes responds.
func (c *Client) Members(ctx context.Context) (Group, []MemberView, error) {
	group, err := c.anyView(ctx)
	if err != nil {
		return group, nil, c.session.Result(err)
	}
	views := make([]MemberView, len(group.Members))
	var wg sync.WaitGroup
	for i, member := range group.Members {
		wg.Go(func() { views[i] = c.view(ctx, member) })
	}
	wg.Wait()
	for _, v := range views { // prefer the leader's view, which is never behind
		if v.View.Leads() && v.View.Term >= group.Term {
			group = v.View
		}
	}
	return group, views, c.session.Result(ctx.Err())
}

// anyView asks all known NameNodes for the group, and returns one view: the leader's, if the leader responds.
func (c *Client) anyView(ctx context.Context) (best Group, err error) {
	known := c.session.NameNodes.Endpoints()
	views, failures := make([]Group, len(known)), make([]error, len(known))
	var wg sync.WaitGroup
	for i, baseURL := range known {
		wg.Go(func() { views[i], failures[i] = c.viewAt(ctx, baseURL) })
	}
	wg.Wait()
	found := false
	for i, view := range views {
		if failures[i] != nil {
			continue
		}
		// Take the first response, but prefer that of the leader with the highest term.
		newerLeader := view.Leads() && (!best.Leads() || view.Term > best.Term)
		if !found || newerLeader {
			best, found = view, true
		}
	}
	if !found {
		return best, combineFailures(failures)
	}
	return best, nil
}

// combineFailures turns the failures of all NameNodes into one error. If a NameNode has responded with a rejection, it
// returns that rejection instead.
func combineFailures(failures []error) error {
	reasons := make([]string, len(failures))
	for i, err := range failures {
		if code := dfs.CodeOf(err); code != dfs.Unavailable && code != dfs.Timeout {
			return err // somebody has answered
		}
		reasons[i] = dfs.MessageOf(err)
	}
	return dfs.Errorf(dfs.Unavailable, "no NameNode responds: %s", strings.Join(reasons, "; "))
}

func (c *Client) viewAt(ctx context.Context, baseURL string) (view Group, err error) {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	err = c.session.NameNodes.DoAt(ctx, baseURL, protocol.GetLeader, leader.Request{Out: &view})
	return view, err
}

func (c *Client) view(ctx context.Context, member Member) MemberView {
	v := MemberView{Member: member}
	v.View, v.Err = c.viewAt(ctx, member.URL)
	if v.Err == nil && v.View.NodeID != member.ID {
		v.Err = dfs.Errorf(dfs.Conflict, "%s responds as %q", member.URL, v.View.NodeID)
	}
	v.Err = c.session.Result(v.Err)
	return v
}

// ViewOf asks one member for its own view of the group.
func (c *Client) ViewOf(ctx context.Context, member Member) MemberView {
	return c.view(ctx, member)
}
