package api

import (
	"github.com/dfs-go/dfs-go/namenode/internal/leader"
	"github.com/dfs-go/dfs-go/namenode/internal/member"
)

// Backend is what the server and all handlers work with.
type Backend struct {
	*member.Self    // this NameNode; its State reads and changes the replicated state
	*leader.Current // its Leading returns the Leader, or nil on a follower
}
