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
	keepPins      = 12 * time.Hour // for which a silent session keeps its open files
)

// leases ends those without a sign of life. It measures this leader's running time, from
// when it first saw the last sign. So a lease never ends early, and a new leader gives each its
// full time.
//
// A session that is past its time becomes silent, and a renewal revives it. A silent session loses
// what somebody asks for: one file with its locks, or, if it is exclusive, its whole lease. Unasked, it ends:
//
//   - if it is exclusive, when its root is deleted;
//   - at once, if it has no open files;
//   - after keepPins, unless it holds a lock and keeps no deleted file;
//   - unless it is exclusive, when a limit of leases or open files is nearly reached; the longest silent goes first.
type leases struct {
	*group
	seen map[fsm.ExpireLease]time.Time

	mu     sync.Mutex
	silent map[uint64]fsm.ExpireLease // by token; it is replaced, never changed
}

func (d *leases) round() { d.expire(d.running.Now) }

func (d *leases) expire(clock func() time.Time) {
	var over []fsm.ExpireLease
	seen := make(map[fsm.ExpireLease]time.Time)
	silent := make(map[uint64]fsm.ExpireLease)
	d.Read(func(s *fsm.State) {
		now := clock() // not before the state is at hand
		for l := range s.Leases {
			if l.IsDelegation() { // Delegations ends those
				continue
			}
			sign := fsm.ExpireLease{Token: l.Token, Renewals: l.Renewals}
			seen[sign] = cmp.Or(d.seen[sign], now)
			switch silence := now.Sub(seen[sign]); {
			case silence <= time.Duration(l.Seconds)*time.Second:
			case staysWhileSilent(s, l, silence):
				silent[l.Token] = sign
				if !l.Silent && s.Level() >= dfs.Level012 { // the state then takes the files from it that others edit
					over = append(over, fsm.ExpireLease{Token: l.Token, Renewals: l.Renewals, File: new(uint64)})
				}
				if _, known := d.silentSessions()[l.Token]; !known {
					d.logger.Info("a session is silent, and keeps its locks and open files; 'dfs lock release' ends it", "lease", l.Token, "owner", l.Owner)
				}
			default:
				over = append(over, sign)
			}
		}
		if oldest, found := longestCrowding(s, silent, seen); found {
			over = append(over, oldest)
		}
	})
	d.seen = seen
	d.mu.Lock()
	d.silent = silent
	d.mu.Unlock()
	for _, command := range over {
		if _, ok := d.Try("expiry of a lease", &command); !ok {
			return
		}
	}
}

func staysWhileSilent(s *fsm.State, l *lease.Lease, silence time.Duration) bool {
	if l.Root != 0 {
		return s.HasRoot(l)
	}
	pins, locks, deleted := s.OpenFilesOf(l)
	return pins && silence <= keepPins || locks && !deleted
}

// longestCrowding returns the session that has been silent for longest among those that take room which is running out.
func longestCrowding(s *fsm.State, silent map[uint64]fsm.ExpireLease, seen map[fsm.ExpireLease]time.Time) (oldest fsm.ExpireLease, found bool) {
	if len(silent) == 0 {
		return oldest, false
	}
	exclusive := make(map[uint64]bool) // to end one would fence a mount whose directory nobody has asked for
	for l := range s.Leases {
		exclusive[l.Token] = l.Root != 0
	}
	for _, token := range s.CrowdingLeases() {
		if sign, isSilent := silent[token]; isSilent && !exclusive[token] && (!found || seen[sign].Before(seen[oldest])) {
			oldest = sign
			found = true
		}
	}
	return oldest, found
}

func (d *leases) silentSessions() map[uint64]fsm.ExpireLease {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.silent
}

// SilentMounts returns the oldest of the silent sessions that keep deleted files.
func (d *Leader) SilentMounts() (mounts []lease.Lease) {
	const most = 5
	silent := d.leases.silentSessions()
	d.leases.Read(func(s *fsm.State) {
		for l := range s.Leases {
			if _, isSilent := silent[l.Token]; !isSilent || len(mounts) == most {
				continue
			}
			if _, _, deleted := s.OpenFilesOf(l); deleted {
				mounts = append(mounts, *l)
			}
		}
	})
	return mounts
}

// EndIfSilent ends those of some sessions that are silent. A failure is only logged: the session is then
// still in the caller's way.
func (d *Leader) EndIfSilent(tokens []uint64) {
	for _, token := range tokens {
		if command, silent := d.leases.silentSessions()[token]; silent {
			d.Try("expiry of a silent session", &command)
		}
	}
}

// MakeWay ends the silent exclusive sessions whose leases would refuse a command.
func (d *Leader) MakeWay(command fsm.Command, request fsm.RequestInfo) {
	if len(d.leases.silentSessions()) == 0 {
		return
	}
	var holders []uint64
	d.leases.Read(func(s *fsm.State) { holders = s.ExclusiveInTheWay(command, request.By) })
	d.EndIfSilent(holders)
}

// RevokeIfSilent takes the locks on a file from a session, if that is silent. It tells whether it has
// proposed that.
func (d *Leader) RevokeIfSilent(session, inode uint64) bool {
	command, silent := d.leases.silentSessions()[session]
	if !silent {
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
