package protocol

import (
	"time"

	"github.com/dfs-go/dfs-go/health"
)

// MemberStatusReply answers GET /status/member: the status of one NameNode, and its history since the time
// in QuerySince.
type MemberStatusReply struct {
	NameNode health.NameNode `json:"namenode"`
	History  health.History  `json:"history"`
	Time     time.Time       `json:"time"` // its wall clock
	LastCommitted
}
