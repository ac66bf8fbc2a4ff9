package protocol

import (
	"time"

	"github.com/dfs-go/dfs-go/health"
)

// MemberStatusReply answers GET /status/member: how one NameNode is, and what its history has
// since the time that was asked for.
type MemberStatusReply struct {
	NameNode health.NameNode `json:"namenode"`
	History  health.History  `json:"history"`
	Time     time.Time       `json:"time"` // its wall clock
	LastCommitted
}
