package namenode

import (
	"slices"

	"github.com/hashicorp/go-hclog"

	"github.com/dfs-go/dfs-go/cluster"
	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/namenode/internal/api"
	"github.com/dfs-go/dfs-go/namenode/internal/leader"
	"github.com/dfs-go/dfs-go/namenode/internal/member"
)

// self holds what all parts of this package share. They embed it, and it refers to none of them.
type self struct {
	config    Config
	logger    hclog.Logger
	member    *member.Self
	current   *leader.Current
	machine   *fsm.Machine  // that of member
	foresight fsm.Foresight // what log entries that are not applied yet say about the members
	guard     *api.Guard

	group  *cluster.Group // set by Open before a request is served
	opened chan struct{}  // closed when group can be used
}

// backend is what the handlers work with.
func (n *self) backend() api.Backend { return api.Backend{Self: n.member, Current: n.current} }

// memory returns how many bytes the state takes, and how many it may.
func (n *self) memory() (used, limit int64) {
	n.machine.Read(func(s *fsm.State) { used = s.Weight() })
	return used, n.config.StateBytes
}

// isMember tells whether this NameNode belongs to the group, as far as it knows.
func (n *self) isMember() (bool, error) {
	members, err := n.group.Members()
	return slices.ContainsFunc(members, func(m cluster.Member) bool { return m.ID == n.config.ID }), err
}
