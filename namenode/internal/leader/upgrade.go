package leader

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/internal/clusterconfig"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
)

const (
	upgradeTick     = 500 * time.Millisecond // between looks at whether members are to be asked
	upgradeInterval = 10 * time.Second       // between two questions to all members
	foundingTimeout = 2 * time.Second        // for a new group to agree on the highest level
)

// Upgrade raises the cluster's feature level once all members have supported a higher one for the setting
// finalize-after. Only the leader's memory has that timer, so a new leader starts it again.
type Upgrade struct {
	*group
	members     Members
	requestedAt time.Time // when the members were asked last

	mu    sync.Mutex
	since time.Time // all members have supported a higher level since then; zero when they do not
}

// Run performs the task until the leadership ends.
func (u *Upgrade) Run() error { return Every(u.ctx, upgradeTick, u.round) }

// round asks the members when it is time to, and raises the level when that is
// due.
func (u *Upgrade) round() {
	now := time.Now()
	if u.level() >= fsm.MaxLevel {
		return
	}
	after := u.settings().Duration(clusterconfig.FinalizeAfter) // 0 for by hand only
	founding, interval := u.members.Founding(), upgradeInterval
	switch {
	case founding:
		interval = upgradeTick
	case after != 0:
		interval = min(interval, after/10) // at least ten looks within finalize-after
	}
	if now.Sub(u.requestedAt) < interval {
		return
	}
	u.requestedAt = now
	if founding {
		u.RaiseFounded()
		return
	}
	next, obstacle := Supported(u.level(), u.members.AskMembers(u.ctx))
	waited := u.record(next > u.level() && obstacle == "")
	if after == 0 || !u.self.SettingsComplete() || waited < after {
		return
	}
	if err := u.Raise(u.ctx); err != nil && u.ctx.Err() == nil {
		u.logger.Warn("the feature level cannot be raised yet", "error", err)
	}
}

// record takes down whether all members support a higher level, and returns for
// how long they have.
func (u *Upgrade) record(all bool) time.Duration {
	u.mu.Lock()
	defer u.mu.Unlock()
	switch {
	case !all:
		u.since = time.Time{}
		return 0
	case u.since.IsZero():
		u.since = time.Now()
	}
	return time.Since(u.since)
}

// Remaining returns how long it takes until the leader raises the level by
// itself, when nothing comes between; false if it never does.
func (u *Upgrade) Remaining() (time.Duration, bool) {
	u.mu.Lock()
	defer u.mu.Unlock()
	after := u.settings().Duration(clusterconfig.FinalizeAfter)
	if u.since.IsZero() || after == 0 {
		return after, after != 0
	}
	return max(0, after-time.Since(u.since)), true
}

// RaiseFounded raises the level of a new group if its members are all up and
// support it. Otherwise it is tried again.
func (u *Upgrade) RaiseFounded() {
	ctx, cancel := context.WithTimeout(u.ctx, foundingTimeout)
	defer cancel()
	before := u.level()
	if err := u.Raise(ctx); err != nil && ctx.Err() == nil {
		u.logger.Debug("the new group is not at the highest level yet", "error", err)
	}
	// Undo snapshots need Level012.
	if before < dfs.Level012 && u.level() >= dfs.Level012 && u.settings().Duration(clusterconfig.UndoInterval) > 0 {
		u.takeUndoSnapshot() // now, so that the task's first round does not race with the first files
	}
}

// Raise raises the feature level as far as all members allow. If members prevent any raise, it returns dfs.Conflict
// with the reason. No NameNode can join between asking the members and proposing the entry.
func (u *Upgrade) Raise(ctx context.Context) error {
	return u.members.Steady(ctx, func() error {
		level := u.level()
		next, obstacle := Supported(level, u.members.AskMembers(ctx))
		if next <= level {
			if obstacle != "" {
				return dfs.Errorf(dfs.Conflict, "the cluster stays at feature level %d: %s", level, obstacle)
			}
			return nil
		}
		if _, err := u.Propose(ctx, &fsm.RaiseLevel{Level: next, Needs: fsm.FirstVersionOf(next)}, fsm.RequestInfo{}); err != nil {
			return err
		}
		u.logger.Info("the feature level of the cluster was raised; NameNodes of earlier versions cannot take part any more", "level", next, "needs", fsm.FirstVersionOf(next))
		return nil
	})
}

// Supported returns the highest level that all members can work at, and what
// keeps that from being the highest of this version. A member that was not heard
// supports none but the present one.
func Supported(level uint64, members []protocol.UpgradeMember) (next uint64, obstacle string) {
	next = fsm.MaxLevel
	var obstacles []string
	for _, m := range members {
		switch {
		case m.Problem != "":
			next = level
			obstacles = append(obstacles, fmt.Sprintf("%s could not be asked (%s): start it, or take it out with 'dfs admin remove %s', or its whole server with 'dfs admin server remove'", m.ID, m.Problem, m.ID))
		case m.MaxLevel < fsm.MaxLevel:
			next = min(next, m.MaxLevel)
			obstacles = append(obstacles, fmt.Sprintf("%s runs version %s: upgrade it", m.ID, m.Version))
		}
	}
	for _, m := range members {
		if m.Problem == "" && m.MinLevel > next {
			next = level
			obstacles = append(obstacles, fmt.Sprintf("%s runs version %s, which requires feature level %d or higher", m.ID, m.Version, m.MinLevel))
		}
	}
	return max(next, level), strings.Join(obstacles, "; ")
}

func (g *group) level() (level uint64) {
	g.Read(func(s *fsm.State) { level = s.Level() })
	return level
}
