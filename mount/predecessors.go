//go:build linux

package mount

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"sync"
	"time"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
)

// A program that finds a lock takes its holder for alive. SQLite then trusts the holder's shared memory and skips
// its recovery, which damages the database if the holder has died with an earlier mount of this machine. So before
// a mount serves, it looks at the sessions that hold locks below its root:
//
//   - It ends a session whose process has provably died; see sessionFiles.
//   - It doubts one that has the name of this host or a session file here, and that is not known to run. That is a
//     predecessor from before a reboot, or a mount of a clone or a container. A program that meets a lock of such a
//     session waits until the session is renewed, or has gone unrenewed for long enough to lose the lock.
//   - It also doubts one of which the leader does not say who holds it.

// doubtTTLs is for how many times the length of a session a doubt lasts at most. Each new leader gives a session that
// is not renewed its full time again.
const doubtTTLs = 10

// doubts are the sessions that may be dead predecessors.
type doubts struct {
	mu       sync.Mutex
	renewals map[uint64]uint64 // each session's count of renewals when this mount started, by token
	until    time.Time         // when all doubts end
}

// add doubts the session of a lock. It is called only before the mount serves, and so takes no mutex.
func (d *doubts) add(l protocol.Lock) {
	if l.Renewals != nil {
		d.renewals[l.Token] = *l.Renewals
	}
}

func (d *doubts) any() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return len(d.renewals) > 0 && time.Now().Before(d.until)
}

func (d *doubts) has(token uint64) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	_, doubted := d.renewals[token]
	return doubted && time.Now().Before(d.until)
}

// resolve keeps only the sessions that still hold a lock, and have not been renewed.
func (d *doubts) resolve(locks []protocol.Lock) {
	d.mu.Lock()
	defer d.mu.Unlock()
	left := make(map[uint64]uint64)
	for _, l := range locks {
		if before, doubted := d.renewals[l.Token]; doubted && l.Renewals != nil && *l.Renewals == before {
			left[l.Token] = before
		}
	}
	d.renewals = left
}

// hostLabel begins the label of every session of this machine.
func hostLabel() string {
	host, _ := os.Hostname() // without it the label has only the directory
	return fmt.Sprintf("%.64s:", host)
}

// meetPredecessors ends or doubts the sessions that hold locks below the root, as described above. Call it before
// the mount opens its own session.
func (s *session) meetPredecessors(ctx context.Context, config *Config) error {
	locks, err := s.requests.Locks(ctx, config.Root)
	if unanswered(err) || ctx.Err() != nil {
		return err
	}
	if err != nil {
		s.log.Debug("the locks of earlier mounts are not known", "error", err)
		return nil
	}
	s.doubts.renewals = make(map[uint64]uint64)
	s.doubts.until = time.Now().Add(doubtTTLs * s.ttl)
	seen := make(map[uint64]bool)
	for _, l := range locks {
		if seen[l.Token] {
			continue
		}
		seen[l.Token] = true
		if err := s.meetHolder(ctx, l, config.Replace); err != nil {
			return err
		}
	}
	s.files.removeStale(s.label)
	return nil
}

// meetHolder ignores, ends or doubts the session of one lock. The cases that do not return doubt it, as does unproven.
func (s *session) meetHolder(ctx context.Context, l protocol.Lock, replaces bool) error {
	if l.Holder == nil {
		s.doubts.add(l)
		return nil
	}
	label, ofFile := l.Holder.Label, l.Holder.PID != nil
	switch s.files.livenessOf(label, l.Token) {
	case running:
		if ofFile && label == s.label && !replaces {
			s.log.Warn("an earlier mount at this directory still serves a program that holds a lock; to that program this mount is another machine, so they must not share a database in WAL mode", "path", l.Path, "owner", l.Owner)
		}
		return nil
	case unrecorded:
		if !strings.HasPrefix(label, hostLabel()) { // a session of another host
			return nil
		}
	case died:
		err := s.c.Release(ctx, l.Token)
		if err == nil {
			s.log.Info("ended the session of an earlier mount of this machine, which has died", "lease", l.Token, "owner", label)
			return nil
		}
		if !errors.Is(err, client.ErrConflict) { // else it has just ended, or belongs to another key
			return err
		}
	}
	s.doubts.add(l)
	return nil
}

// awaitDoubts waits until no lock of a doubted session conflicts with wanted. Its TestLock requests also make the
// cluster take the lock from a session that has not been renewed for too long.
func (s *session) awaitDoubts(ctx context.Context, root string, at dfs.Ref, wanted dfs.FileLock) error {
	for s.doubts.any() {
		locks, err := s.requests.Locks(ctx, root)
		if err != nil {
			return err
		}
		s.doubts.resolve(locks)
		wanted.Session = s.current()
		other, err := s.requests.TestLock(ctx, at, wanted)
		if err != nil || other.Kind == dfs.LockNone || !s.doubts.has(other.Session) {
			return err
		}
		if err := dfs.Sleep(ctx, lockPoll); err != nil {
			return err
		}
	}
	return nil
}
