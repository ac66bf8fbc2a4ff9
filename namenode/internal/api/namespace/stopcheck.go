package namespace

import (
	"slices"
	"strings"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/namenode/internal/api"
	"github.com/dfs-go/dfs-go/namenode/internal/plan/repair"
)

// checkStop counts the chunks that would become unreadable if some DataNodes were stopped. Any other DataNode that is
// suspect counts as down. A suspect node that is to be stopped counts as up until then, as it may still be serving.
func (n *Namespace) checkStop(c *api.Request) (api.Reply, error) {
	ids := func(name string) []string {
		return strings.FieldsFunc(c.Query.Get(name), func(r rune) bool { return r == ',' })
	}
	stopping := ids(protocol.QueryNodes)
	down := ids(protocol.QueryDown) // those that the caller has found unresponsive
	if len(stopping) == 0 {
		return api.Reply{}, dfs.Errorf(dfs.Invalid, "the query needs nodes, the IDs of the DataNodes that are to be stopped")
	}
	leave, err := n.enterSurvey(c)
	if err != nil {
		return api.Reply{}, err
	}
	defer leave()
	state := n.State.Freeze()
	for _, id := range stopping {
		if _, known := state.Node(dfs.NodeID(id)); !known {
			return api.Reply{}, dfs.Errorf(dfs.Invalid, "there is no DataNode %.80q", id)
		}
	}
	missingWithout := func(absent []string) int64 {
		view := repair.ViewOf(state)
		for i := range view.Nodes {
			node := &view.Nodes[i]
			id := string(node.ID)
			otherSuspect := node.Liveness == fsm.Suspect && !slices.Contains(stopping, id)
			if slices.Contains(absent, id) || otherSuspect {
				node.Liveness = fsm.Down
			}
		}
		return repair.Survey(view, 1, nil).Missing
	}
	unreadable := missingWithout(slices.Concat(down, stopping))
	if unreadable > 0 { // leave out the chunks that are unreadable already
		unreadable -= missingWithout(down)
	}
	return api.OK(protocol.StopCheckReply{Unreadable: unreadable}), nil
}
