package fsm

import (
	"slices"
	"testing"

	"github.com/dfs-go/dfs-go/fsm/access"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

func TestRevokedLocksFenceOneFileUntilAcknowledged(t *testing.T) {
	r := securedRig(t)
	r.raiseTo(dfs.ConvergenceLevel)
	silent, other := r.must(&TakeLease{Seconds: 30}).ID, r.must(&TakeLease{Seconds: 30}).ID
	lock := func(session uint64, file dfs.Ref) *LockFile {
		return &LockFile{file, dfs.FileLock{Session: session, Kind: dfs.LockExclusive}}
	}
	write := func(file dfs.Ref) *Write {
		return &Write{Target: Target{r.path("/" + file.Name), file.Inode}, Session: silent, Edits: []dfs.Edit{{Op: dfs.OpResize, Offset: 1}}}
	}
	asked, kept := RefOf(r.path("/asked")), RefOf(r.path("/kept"))
	for _, file := range []*dfs.Ref{&asked, &kept} {
		file.Inode = r.must(&MakeNode{At: *file}).ID
		r.must(lock(silent, *file))
	}
	r.must(&ExpireLease{Token: silent, Renewals: 1, File: &asked.Inode})
	r.refused(dfs.Locked, lock(other, asked)) // the leader has counted other renewals
	r.must(&ExpireLease{Token: silent, File: &asked.Inode})
	r.m = restored(t, r.m)
	if got := r.m.Freeze().RevokedLocks(silent); !slices.Equal(got, []uint64{asked.Inode}) {
		t.Errorf("the locks of %v are revoked, want %d", got, asked.Inode)
	}
	r.must(lock(other, asked))
	r.refused(dfs.Locked, lock(other, kept))
	r.must(write(kept))
	r.must(&EndLease{other})
	r.refused(dfs.Conflict, write(asked))
	r.refused(dfs.Conflict, lock(silent, asked))

	r.as(r.key("stranger", "write:/"), dfs.Conflict, &KeepOpen{Session: silent, Acknowledge: &asked.Inode})
	r.as(access.Caller{}, "", &KeepOpen{Session: silent, Acknowledge: &asked.Inode})
	r.must(lock(silent, asked))
	r.must(write(asked))

	r.must(&ExpireLease{Token: silent, Renewals: 1, File: &kept.Inode})
	r.must(&EndLease{silent})
	r.m = restored(t, r.m)
}

func TestASessionLosesAFileThatAnotherEdits(t *testing.T) {
	r := securedRig(t)
	r.raiseTo(dfs.Level011)
	silent, other := r.must(&TakeLease{Seconds: 30}).ID, r.must(&TakeLease{Seconds: 30}).ID
	file := RefOf(r.path("/f"))
	file.Inode = r.must(&MakeNode{At: file}).ID
	for _, session := range []uint64{silent, other} {
		r.must(&KeepOpen{Session: session, Pin: []dfs.Ref{file}})
	}
	write := func(session uint64) *Write {
		return &Write{Target: Target{r.path("/f"), file.Inode}, Session: session, Edits: []dfs.Edit{{Op: dfs.OpResize, Offset: 1}}}
	}
	overtakes := func(command Command, by access.Caller, want ...uint64) {
		t.Helper()
		if _, got := r.m.Freeze().SessionsOvertakenBy(command, by); !slices.Equal(got, want) {
			t.Errorf("%T overtakes the sessions %v, want %v", command, got, want)
		}
	}
	revoke := &ExpireLease{Token: silent, Renewals: 1, File: &file.Inode}
	overtakes(write(other), access.Caller{})
	r.must(revoke)
	r.must(write(silent)) // it had no lock to lose

	r.raiseTo(dfs.Level012)
	overtakes(write(other), access.Caller{}, silent)
	overtakes(write(other), r.key("reader", "read:/"))
	overtakes(&PutFile{Path: r.path("/f"), Terms: &dfs.Terms{Append: true}}, access.Caller{}, silent, other)
	overtakes(&PutFile{Path: r.path("/f"), Overwrite: true}, access.Caller{})
	r.must(revoke)
	r.m = restored(t, r.m)
	overtakes(write(other), access.Caller{})
	r.must(write(other))
	r.refused(dfs.Conflict, write(silent))
	r.must(&KeepOpen{Session: silent, Acknowledge: &file.Inode})
	r.must(write(silent))
}
