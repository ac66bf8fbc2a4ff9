package health

import "time"

// Server is what a `dfs server` reports about its other roles, in the heartbeats of its DataNode.
// The server's name is the ID of that DataNode.
type Server struct {
	NameNode     string        `json:"namenode,omitempty"` // the ID of its NameNode, while it runs one
	Dir          string        `json:"dir"`
	Gateways     []Gateway     `json:"gateways,omitempty" dfs:"max=8"`
	Certificates []Certificate `json:"certificates,omitempty" dfs:"max=8"`
	Encryption   Encryption    `json:"encryption,omitzero"` // of Dir

	// NameNodeProblem says why its NameNode has failed and does not run.
	NameNodeProblem string `json:"namenode_problem,omitempty"`
	// Voters is its --voters; 0 also while an operator keeps it out of the Raft group.
	Voters int `json:"voters,omitempty"`
	// KeptOut says that it would take a vote, but was removed from the Raft group by an operator, a
	// recovery or a restore.
	KeptOut bool `json:"kept_out,omitempty"`
	// Level is the highest feature level that its version supports.
	Level uint64 `json:"level,omitempty"`
	// StateLimit and Free are what its NameNode would report in Fitness.
	StateLimit int64 `json:"state_limit,omitempty"`
	Free       int64 `json:"free,omitempty"`

	// Unresolved are names of servers that DNS does not resolve for it. It dials the addresses that they had.
	Unresolved []string `json:"unresolved,omitempty" dfs:"max=8"`

	Settings *LocalSettings `json:"settings,omitempty"`

	S3 *Requests `json:"s3,omitempty"` // nil until its gateway has started

	// TurnedAway counts the requests that its gateway has refused for being full. It is 0 again after
	// five minutes without one.
	TurnedAway int64 `json:"turned_away,omitempty"`
}

// MaxUnresolved bounds Server.Unresolved.
const MaxUnresolved = 8

// Requests counts the requests that a gateway has served since it started.
type Requests struct {
	// Latency has at index i those that took under 2^i microseconds, and no less than half of that.
	Latency      []int64 `json:"latency,omitempty" dfs:"max=32"`
	ClientErrors int64   `json:"client_errors"` // status 4xx
	ServerErrors int64   `json:"server_errors"` // status 5xx
}

// Gateway is one protocol that a server offers to users.
type Gateway struct {
	Protocol string `json:"protocol"` // s3, webdav or sftp
	URL      string `json:"url"`
	Region   string `json:"region,omitempty"`  // that S3 requests must be signed for; "" for any
	Problem  string `json:"problem,omitempty"` // why it does not serve; "" while it does
}

// Certificate is a TLS certificate that a server presents to users.
type Certificate struct {
	File     string    `json:"file"`
	NotAfter time.Time `json:"not_after"`
	Managed  bool      `json:"managed"` // the server issues and renews it; otherwise the operator does
}
