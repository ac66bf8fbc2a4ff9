package leader

import (
	"slices"
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/fsm/lease"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

func newLeaseRig(t *testing.T) (f *fakeGroup, lasts func(token uint64, silence time.Duration) bool) {
	f = newFakeGroup(t)
	f.apply(&fsm.RaiseLevel{Level: fsm.MaxLevel, Needs: fsm.FirstVersionOf(fsm.MaxLevel)})
	d, began := &leases{group: f.group()}, time.Now()
	return f, func(token uint64, silence time.Duration) (found bool) {
		d.expire(func() time.Time { return began.Add(silence) })
		f.Read(func(s *fsm.State) {
			found = slices.ContainsFunc(slices.Collect(s.Leases), func(l *lease.Lease) bool { return l.Token == token })
		})
		return found
	}
}

func TestHowLongASilentSessionLasts(t *testing.T) {
	const forEver = 1000 * time.Hour
	for name, test := range map[string]struct {
		pins, locks, deleted bool
		lasts                time.Duration
	}{
		"no open file":             {lasts: 30 * time.Second},
		"an open file":             {pins: true, lasts: keepPins},
		"a deleted file":           {pins: true, deleted: true, lasts: keepPins},
		"a lock":                   {locks: true, lasts: forEver},
		"a lock on a deleted file": {locks: true, deleted: true, lasts: keepPins},
	} {
		t.Run(name, func(t *testing.T) {
			f, lasts := newLeaseRig(t)
			session, file := f.apply(&fsm.TakeLease{Seconds: 30}).ID, fsm.RefOf(pathOf("/f"))
			f.apply(&fsm.MakeNode{At: file})
			if test.pins {
				f.apply(&fsm.KeepOpen{Session: session, Pin: []dfs.Ref{file}})
			}
			if test.locks {
				f.apply(&fsm.LockFile{At: file, Lock: dfs.FileLock{Session: session, Kind: dfs.LockExclusive}})
			}
			if test.deleted {
				f.apply(&fsm.RemoveName{At: file})
			}
			if !lasts(session, 0) || !lasts(session, test.lasts) {
				t.Errorf("it has ended within %s", test.lasts)
			}
			if lasts(session, test.lasts+time.Second) != (test.lasts == forEver) {
				t.Errorf("it does not last for exactly %s", test.lasts)
			}
		})
	}
}

func TestSilentSessionsLeaveRoomForNewOnes(t *testing.T) {
	f, lasts := newLeaseRig(t)
	file := fsm.RefOf(pathOf("/f"))
	f.apply(&fsm.MakeNode{At: file})
	open := func() uint64 {
		session := f.apply(&fsm.TakeLease{Seconds: 30}).ID
		f.apply(&fsm.KeepOpen{Session: session, Pin: []dfs.Ref{file}})
		return session
	}
	f.apply(&fsm.Mkdir{Path: pathOf("/db")})
	exclusive := f.apply(&fsm.OpenExclusiveSession{Path: pathOf("/db"), Seconds: 30}).ID
	lasts(exclusive, -time.Second)
	oldest := open()
	lasts(oldest, 0)
	var newest uint64
	for range lease.Max - lease.Max/8 - 1 {
		newest = open()
	}
	if !lasts(oldest, time.Second) || lasts(oldest, time.Minute) || !lasts(newest, time.Hour) {
		t.Error("not exactly the session that was silent for longest has ended")
	}
	if !lasts(exclusive, time.Hour) {
		t.Error("an exclusive session has ended although nobody has asked for its directory")
	}
}

func TestSilentMountsAreThoseThatKeepDeletedFiles(t *testing.T) {
	f := newFakeGroup(t)
	f.apply(&fsm.RaiseLevel{Level: fsm.MaxLevel, Needs: fsm.FirstVersionOf(fsm.MaxLevel)})
	open := func(name string, seconds int) uint64 {
		session := f.apply(&fsm.TakeLease{Owner: name, Seconds: seconds}).ID
		f.apply(&fsm.MakeNode{At: fsm.RefOf(pathOf(name))})
		f.apply(&fsm.KeepOpen{Session: session, Pin: []dfs.Ref{fsm.RefOf(pathOf(name))}})
		return session
	}
	open("/kept", 30)
	open("/alive", 120)
	dead := open("/dead", 30)
	f.apply(&fsm.RemoveName{At: fsm.RefOf(pathOf("/alive"))})
	f.apply(&fsm.RemoveName{At: fsm.RefOf(pathOf("/dead"))})
	d, began := &Leader{leases: &leases{group: f.group()}}, time.Now()
	d.leases.expire(func() time.Time { return began })
	d.leases.expire(func() time.Time { return began.Add(time.Minute) })
	if got := d.UnresponsiveMounts(); len(got) != 1 || got[0].Token != dead {
		t.Errorf("got %v, want only lease %d", got, dead)
	}
}
