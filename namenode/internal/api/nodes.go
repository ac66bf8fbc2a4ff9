package api

import (
	"encoding/json"
	"net/http"

	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
)

// maxRejection is how many bytes of a rejection the clients of all releases read.
const maxRejection = 64 << 10

// redirectWithNodes answers GET /nodes on a follower. Status, headers and error are those of any
// redirect to the leader, so clients follow it. The body also has the follower's own node table, for
// a person who asks with curl.
func (s *Server) redirectWithNodes(c *Request, list Handler) (Reply, error) {
	redirect := s.pointToLeader(c.w, c.Request)
	if dfs.CodeOf(redirect) != dfs.NotLeader {
		return Reply{}, redirect
	}
	own, err := list(c)
	nodes, ok := own.Body.(protocol.NodesReply)
	if err != nil || !ok {
		return Reply{}, redirect
	}
	body, err := json.Marshal(struct {
		protocol.NodesReply
		protocol.ErrorReply
	}{nodes, protocol.ErrorReply{Error: protocol.BodyOf(redirect)}})
	if err != nil || len(body) >= maxRejection || c.Bill(len(body)) != nil {
		return Reply{}, redirect
	}
	return Reply{http.StatusTemporaryRedirect, JSON(body)}, nil
}
