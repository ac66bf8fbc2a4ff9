package leader

import (
	"cmp"
	"sync"
	"time"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/fsm/lease"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

const (
	leaseInterval = 250 * time.Millisecond
	keepPins      = 12 * time.Hour // for which an unresponsive session keeps its open files
)

// leases is the task that ends leases which are not renewed. It measures running time (see doc.go) from when this
// leader first saw the last renewal. So a lease never ends early, and a new leader gives each its full time.
//
// A session holds a client's open files and locks. An exclusive one has locked a directory, its root. A session past
// its time becomes unresponsive, and a renewal revives it. An unresponsive session loses what another client asks
// for: one file with its locks, or, if it is exclusive, its whole lease. If nobody asks, it ends:
//
//   - if it is exclusive, when its root is deleted;
//   - at once, if it has no open files;
//   - after keepPins, unless it holds a lock and keeps no deleted file;
//   - unless it is exclusive, when a limit of leases or open files is nearly reached; the longest unresponsive
//     goes first.
type leases struct {
	*group
	seen map[fsm.ExpireLease]time.Time // when each lease was first seen with its number of renewals

	mu           sync.Mutex
	unresponsive map[uint64]fsm.ExpireLease // by token; it is replaced, never changed
}

func (d *leases) round() { d.expire(d.running.Now) }

func (d *leases) expire(clock func() time.Time) {
	var over []fsm.ExpireLease
	seen := make(map[fsm.ExpireLease]time.Time)
	unresponsive := make(map[uint64]fsm.ExpireLease)
	d.Read(func(s *fsm.State) {
		now := clock() // not before the state is at hand
		for l := range s.Leases {
			if l.IsDelegation() { // Delegations ends those
				continue
			}
			// The command that would end it; a renewal changes it.
			sign := fsm.ExpireLease{Token: l.Token, Renewals: l.Renewals}
			seen[sign] = cmp.Or(d.seen[sign], now)
			switch unresponsiveFor := now.Sub(seen[sign]); {
			case unresponsiveFor <= time.Duration(l.Seconds)*time.Second: // still in time
			case staysWhileUnresponsive(s, l, unresponsiveFor):
				unresponsive[l.Token] = sign
				if !l.Silent && s.Level() >= dfs.Level012 { // the state then takes the files from it that others edit
					// With File pointing to 0, the command ends nothing, but marks the session as silent.
					over = append(over, fsm.ExpireLease{Token: l.Token, Renewals: l.Renewals, File: new(uint64)})
				}
				if _, known := d.unresponsiveSessions()[l.Token]; !known {
					d.logger.Info("a session is silent, and keeps its locks and open files; 'dfs lock release' ends it", "lease", l.Token, "owner", l.Owner)
				}
			default:
				over = append(over, sign)
			}
		}
		if oldest, found := longestCrowding(s, unresponsive, seen); found {
			over = append(over, oldest)
		}
	})
	d.seen = seen
	d.mu.Lock()
	d.unresponsive = unresponsive
	d.mu.Unlock()
	for _, command := range over {
		if _, ok := d.Try("expiry of a lease", &command); !ok {
			return
		}
	}
}

// staysWhileUnresponsive applies the first three rules in the comment of leases. Pins are open files.
func staysWhileUnresponsive(s *fsm.State, l *lease.Lease, unresponsiveFor time.Duration) bool {
	if l.Root != 0 { // exclusive
		return s.HasRoot(l)
	}
	pins, locks, deleted := s.OpenFilesOf(l)
	return pins && unresponsiveFor <= keepPins || locks && !deleted
}

// longestCrowding picks a session to end when a limit of leases or open files is nearly reached: of those that count
// against the limit and are not exclusive, the one that has been unresponsive for longest.
func longestCrowding(s *fsm.State, unresponsive map[uint64]fsm.ExpireLease, seen map[fsm.ExpireLease]time.Time) (oldest fsm.ExpireLease, found bool) {
	if len(unresponsive) == 0 {
		return oldest, false
	}
	exclusive := make(map[uint64]bool) // to end one would fence a mount whose directory nobody has asked for
	for l := range s.Leases {
		exclusive[l.Token] = l.Root != 0
	}
	for _, token := range s.CrowdingLeases() {
		if sign, isUnresponsive := unresponsive[token]; isUnresponsive && !exclusive[token] && (!found || seen[sign].Before(seen[oldest])) {
			oldest = sign
			found = true
		}
	}
	return oldest, found
}

func (d *leases) unresponsiveSessions() map[uint64]fsm.ExpireLease {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.unresponsive
}

// UnresponsiveMounts returns the oldest of the unresponsive sessions that keep deleted files.
func (d *Leader) UnresponsiveMounts() (mounts []lease.Lease) {
	const most = 5
	unresponsive := d.leases.unresponsiveSessions()
	d.leases.Read(func(s *fsm.State) {
		for l := range s.Leases {
			if _, isUnresponsive := unresponsive[l.Token]; !isUnresponsive || len(mounts) == most {
				continue
			}
			if _, _, deleted := s.OpenFilesOf(l); deleted {
				mounts = append(mounts, *l)
			}
		}
	})
	return mounts
}

// EndIfUnresponsive ends those of some sessions that are unresponsive. A failure is only logged: the session is then
// still in the caller's way.
func (d *Leader) EndIfUnresponsive(tokens []uint64) {
	for _, token := range tokens {
		if command, unresponsive := d.leases.unresponsiveSessions()[token]; unresponsive {
			d.Try("expiry of a silent session", &command)
		}
	}
}

// MakeWay ends the unresponsive exclusive sessions whose leases would refuse a command.
func (d *Leader) MakeWay(command fsm.Command, request fsm.RequestInfo) {
	if len(d.leases.unresponsiveSessions()) == 0 {
		return
	}
	var holders []uint64
	d.leases.Read(func(s *fsm.State) { holders = s.ExclusiveInTheWay(command, request.By) })
	d.EndIfUnresponsive(holders)
}

// RevokeIfUnresponsive takes the locks on a file from a session, if that is unresponsive. It tells whether it has
// proposed that.
func (d *Leader) RevokeIfUnresponsive(session, inode uint64) bool {
	command, unresponsive := d.leases.unresponsiveSessions()[session]
	if !unresponsive {
		return false
	}
	command.File = &inode
	_, ok := d.Try("revocation of the locks of a silent session", &command)
	return ok
}

// Expire ends a lease as if its time were up. It tells whether it has proposed that.
func (d *Leader) Expire(token uint64) bool {
	command := fsm.ExpireLease{Token: token}
	d.leases.Read(func(s *fsm.State) {
		for l := range s.Leases {
			if l.Token == token {
				command.Renewals = l.Renewals
			}
		}
	})
	_, ok := d.Try("expiry of a session", &command)
	return ok
}
