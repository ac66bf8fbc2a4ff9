package fsm

import (
	"fmt"
	"slices"
	"strings"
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
	for steps, lost := range map[string]bool{
		"silence":                    false,
		"edit":                       false,
		"silence edit":               true,
		"silence append":             true,
		"silence edit renew":         true,
		"silence edit acknowledge":   false,
		"silence replace":            false,
		"silence own-edit":           false,
		"silence renew edit":         false,
		"edit silence":               true,
		"append silence":             true,
		"edit silence renew":         true,
		"edit renew silence":         false,
		"edit own-edit silence":      false,
		"own-edit edit silence":      true,
		"edit lock silence":          false,
		"lock edit unlock silence":   true,
		"silence renew edit silence": true,
	} {
		for _, level := range []uint64{dfs.Level011, dfs.Level012} {
			r := securedRig(t)
			r.raiseTo(level)
			session, other := r.must(&TakeLease{Seconds: 30}).ID, r.must(&TakeLease{Seconds: 30}).ID
			file := RefOf(r.path("/f"))
			file.Inode = r.must(&MakeNode{At: file, Session: session}).ID
			write := func(session uint64) *Write {
				return &Write{Target: Target{r.path("/f"), file.Inode}, Session: session, Edits: []dfs.Edit{{Op: dfs.OpResize}}}
			}
			for step := range strings.FieldsSeq(steps) {
				l, _ := r.m.Freeze().leases.Get(session)
				r.must(map[string]Command{
					"silence":     &ExpireLease{session, l.Renewals, new(uint64)},
					"renew":       &KeepOpen{Session: session},
					"acknowledge": &KeepOpen{Session: session, Acknowledge: &file.Inode},
					"edit":        write(other),
					"own-edit":    write(session),
					"append":      &PutFile{Path: r.path("/f"), Replication: 1, ChunkSize: dfs.DefaultChunkSize, Conditions: &dfs.Conditions{Append: true}},
					"replace":     &PutFile{Path: r.path("/f"), Replication: 1, ChunkSize: dfs.DefaultChunkSize, Overwrite: true},
					"lock":        &LockFile{file, dfs.FileLock{Session: session, Kind: dfs.LockExclusive}},
					"unlock":      &LockFile{file, dfs.FileLock{Session: session, Kind: dfs.LockNone}},
				}[step])
				r.m = restored(t, r.m)
			}
			t.Run(fmt.Sprint(level, " ", steps), func(t *testing.T) {
				if r.t = t; lost && level == dfs.Level012 {
					r.refused(dfs.Conflict, write(session))
				} else {
					r.must(write(session))
				}
			})
		}
	}
}
