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
//   - It doubts a session that is not known to run, if its label names this host or it has a session file here. Such
//     a session belongs to a mount from before a reboot, or to a mount in a clone or a container.
//   - It also doubts a session if the leader does not say who holds it.
//
// A program that meets a lock of a doubted session waits until the session is renewed, which proves it alive, or has
// gone unrenewed for long enough to lose the lock.

// doubtTTLs bounds how long a doubt lasts, in session TTLs. One TTL is not enough, because each new leader gives an
// unrenewed session its full TTL again.
const doubtTTLs = 10

// doubts are the sessions that may be dead predecessors.
type doubts struct {
	mu       sync.Mutex
	renewals map[uint64]uint64 // each session's count of renewals when this mount started, by token
	until    time.Time         // when all doubts end
}

// add doubts the session of a lock, unless the leader has not sent its count of renewals, without which the doubt
// could not be resolved. add is called only before the mount serves, and so takes no mutex.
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
		before, doubted := d.renewals[l.Token]
		unrenewed := l.Renewals != nil && *l.Renewals == before
		if doubted && unrenewed {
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

// checkPredecessors ends or doubts the sessions that hold locks below the root, as described above. Call it before
// the mount opens its own session.
func (s *session) checkPredecessors(ctx context.Context, config *Config) error {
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
		if err := s.checkHolder(ctx, l, config.Replace); err != nil {
			return err
		}
	}
	s.files.removeStale(s.label)
	return nil
}

// checkHolder ignores, ends or doubts the session of one lock. replaces is Config.Replace.
func (s *session) checkHolder(ctx context.Context, l protocol.Lock, replaces bool) error {
	if l.Holder == nil {
		s.doubts.add(l)
		return nil
	}
	label := l.Holder.Label
	switch s.files.livenessOf(label, l.Token) {
	case running:
		heldByProgram := l.Holder.PID != nil // a lock of flock or fcntl
		sameMountPoint := label == s.label
		if heldByProgram && sameMountPoint && !replaces {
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
		if !errors.Is(err, client.ErrConflict) {
			return err
		}
		// The session has just ended, or belongs to another key. Doubt it.
	case unproven: // doubt it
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
		if err != nil {
			return err
		}
		if other.Kind == dfs.LockNone || !s.doubts.has(other.Session) {
			return nil
		}
		if err := dfs.Sleep(ctx, lockPoll); err != nil {
			return err
		}
	}
	return nil
}
