package namenode

import (
	"net/http"

	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/namenode/internal/api"
)

// health is the liveness probe: it succeeds unless this NameNode is stalled or has failed.
func (n *NameNode) health(*api.Request) (api.Reply, error) {
	if err := n.progress.standstill(); err != nil {
		return api.Reply{Status: http.StatusServiceUnavailable, Body: protocol.HealthReply{ID: n.config.ID, Status: dfs.MessageOf(err)}}, nil
	}
	if n.member.HasFailed() {
		return api.Reply{Status: http.StatusServiceUnavailable, Body: protocol.HealthReply{ID: n.config.ID, Status: dfs.MessageOf(n.member.Failure())}}, nil
	}
	return api.OK(protocol.HealthReply{ID: n.config.ID, ClusterID: n.member.ClusterID(), Status: "ok"}), nil
}

// ready is the readiness probe: this NameNode must also be a member of the group, and know a leader.
func (n *NameNode) ready(c *api.Request) (api.Reply, error) {
	if n.progress.standstill() != nil {
		return n.health(c) // the checks below could block on the stalled task
	}
	response := protocol.HealthReply{ID: n.config.ID, ClusterID: n.member.ClusterID(), Status: "ok"}
	_, hasLeader := n.member.KnownLeader()
	member, err := n.isMember()
	switch {
	case n.member.HasFailed():
		response.Status = dfs.MessageOf(n.member.Failure())
	case !member && n.config.Server:
		response.Status = "waiting to be added, which the server asks for by itself"
	case !member && len(n.config.Join) > 0:
		response.Status = "waiting to be added: dfs admin join " + string(n.config.ID) + " " + n.group.RaftAddr() + " " + n.member.URL()
	case err != nil:
		response.Status = dfs.MessageOf(err)
	case !hasLeader:
		response.Status = "no NameNode is the leader"
	default:
		return api.OK(response), nil
	}
	return api.Reply{Status: http.StatusServiceUnavailable, Body: response}, nil
}

// discreet wraps a probe so that only callers with the cluster's secret get its details, which name directories and
// addresses. All other callers, who have a By.Key, get only the status.
func discreet(serve api.Handler) api.Handler {
	return func(c *api.Request) (api.Reply, error) {
		response, err := serve(c)
		if c.By.Key != "" {
			response.Body = protocol.BareHealth(response.Status == http.StatusOK)
		}
		return response, err
	}
}
