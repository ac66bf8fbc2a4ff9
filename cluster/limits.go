package cluster

import (
	"context"
	"encoding/json"
	"errors"
	"io/fs"
	"maps"
	"path/filepath"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/dfs-go/dfs-go/cluster/internal/raftdir"
	"github.com/dfs-go/dfs-go/cluster/member"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/eligibility"
	"github.com/dfs-go/dfs-go/internal/localfs/durable"
	"github.com/dfs-go/dfs-go/internal/localfs/owner"
)

const (
	limitsFile     = "limits.json" // beside the log: bytes by the ID of a voter
	maxLimitsFile  = 1 << 20       // bytes
	limitsInterval = time.Second   // between two looks whether the file is outdated
)

// memoryLimits remembers how much memory each other member has for the state, as it last reported.
//
// The group's limit (StateLimit) must not change while a voter is down, even if the others restart meanwhile. So the
// limits are kept in a file. While all voters have the same limit, no file is needed, because a voter that has
// not reported is assumed to have the smallest known limit.
type memoryLimits struct {
	state  *raftState
	memory func() (used, limit int64) // Config.Memory
	file   string
	logger hclog.Logger

	stored map[string]int64 // what the file has; after the load, only storeLimits uses it

	mu       sync.Mutex
	reported map[string]int64 // bytes, by the ID of a member
}

// loadLimits reads the stored limits. An unreadable file is only logged, because the members will report again.
func loadLimits(state *raftState, c *Config) *memoryLimits {
	l := &memoryLimits{state: state, memory: c.Memory, file: filepath.Join(c.Dir, limitsFile), logger: c.Logger, reported: make(map[string]int64)}
	content, err := owner.ReadFile(l.file, maxLimitsFile)
	if err == nil {
		err = json.Unmarshal(content, &l.stored)
	}
	switch {
	case err == nil:
		maps.Copy(l.reported, l.stored)
	case !errors.Is(err, fs.ErrNotExist):
		l.logger.Warn("the memory of the other voters is not known until they respond", "file", l.file, "error", err)
	}
	return l
}

// recordLimit takes the response of a member to a probe or to a new Raft connection. So a leader knows
// of a follower's new limit before that follower has acknowledged an entry.
func (l *memoryLimits) recordLimit(info member.Info) {
	if info.Facts == nil { // a version that reports none
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.reported[string(info.ID)] = info.Facts.StateLimit
}

// ofVoters returns the limits that are known, this member's included, and how many voters there are.
func (l *memoryLimits) ofVoters() (known map[string]int64, voters int) {
	_, own := l.memory()
	known = map[string]int64{string(l.state.id): own}
	others := l.state.otherVoters("")
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, s := range others {
		if limit := l.reported[string(s.ID)]; limit > 0 {
			known[string(s.ID)] = limit
		}
	}
	return known, len(others) + 1
}

// StateLimit returns how many bytes of memory a majority of the voters has for the state, and the
// voters that set this limit. It waits for no other member.
func (l *memoryLimits) StateLimit() (limit int64, setBy []string) {
	return eligibility.MajorityLimit(l.ofVoters())
}

// storeLimits keeps the file current until ctx ends. A failed write is not repeated until the limits change again.
func (l *memoryLimits) storeLimits(ctx context.Context, dir *raftdir.Dir) {
	for dfs.Sleep(ctx, limitsInterval) == nil {
		known, voters := l.ofVoters()
		_, setBy := eligibility.MajorityLimit(known, voters)
		allEqual := len(setBy) == len(known)
		if allEqual && len(l.stored) == 0 {
			continue // no file is needed, and there is none to correct
		}
		if maps.Equal(known, l.stored) || dir.Full() {
			continue
		}
		l.stored = known
		content, _ := json.Marshal(known) // a map of numbers never fails
		if err := durable.Replace(l.file, content); err != nil {
			l.logger.Warn("the memory of the other voters will not be known after a restart, until they respond", "file", l.file, "error", err)
		}
	}
}
