package protocol

import (
	"time"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

// MaxTokenLife bounds TokenRequest.Seconds.
const MaxTokenLife = 30 * 24 * time.Hour

// TokenRequest is the body of POST /cluster/tokens. It registers a join token, which a new server can redeem for the
// cluster secret. The caller generates the token's secret, and sends only its hash.
type TokenRequest struct {
	Hash    dfs.Fingerprint `json:"hash" dfs:"required"` // SHA-256 of the secret
	Seconds int64           `json:"seconds" dfs:"required"`
}

// TokenInfo is a token without its secret. It is the response to POST /cluster/tokens.
type TokenInfo struct {
	ID      string    `json:"id"` // the first digits of its hash
	Expires time.Time `json:"expires"`
}

// TokensReply is the response to GET /cluster/tokens: those that have not expired.
type TokensReply struct {
	Tokens []TokenInfo `json:"tokens"`
}

// RevokeTokenRequest is the body of POST /cluster/tokens/revoke.
type RevokeTokenRequest struct {
	ID string `json:"id" dfs:"required"`
}

// RedeemRequest is the body of POST /cluster/tokens/redeem.
type RedeemRequest struct {
	Secret string `json:"secret" dfs:"required"` // of the token
}

// RedeemReply is the response to POST /cluster/tokens/redeem.
type RedeemReply struct {
	Secret string `json:"secret"` // of the cluster, as in a secret file
}

// QueryNodes and QueryDown are IDs of DataNodes, comma separated: those that are to be stopped,
// and those that the caller has found unresponsive.
const (
	QueryNodes = "nodes"
	QueryDown  = "down"
)

// StopCheckReply is the response to GET /cluster/stop-check.
type StopCheckReply struct {
	Unreadable int64 `json:"unreadable"` // chunks that can be read now, and not without those DataNodes
}

// MaintenanceRequest is the body of POST /nodes/maintenance.
type MaintenanceRequest struct {
	ID      dfs.NodeID `json:"id" dfs:"required"`
	Seconds int64      `json:"seconds" dfs:"required"` // how long repair waits for the node; 0 ends maintenance
	Restart bool       `json:"restart,omitempty"`      // the maintenance also ends when the node starts again
}

// MaintenanceReply is the response to POST /nodes/maintenance.
type MaintenanceReply struct {
	Until time.Time `json:"until,omitzero"` // zero when repair does not wait for the node
}
