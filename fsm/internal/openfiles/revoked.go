package openfiles

import (
	"errors"
	"math"

	"github.com/dfs-go/dfs-go/fsm/internal/document"
)

// Revoke removes the locks of a session on a file. If there were any, it marks the session's pin as revoked, until
// Acknowledge or Unpin is called.
func (t *Table) Revoke(session, inode uint64) {
	for _, l := range t.LocksOf(inode) {
		if l.Session == session {
			t.remove(lock{inode, l})
			t.revoked.Set(pinKey{session, inode})
		}
	}
}

// RevokeFile is like Revoke, but marks the session's pin as revoked even if the session had no lock on the file.
func (t *Table) RevokeFile(session, inode uint64) {
	t.Revoke(session, inode)
	if t.Pinned(session, inode) {
		t.revoked.Set(pinKey{session, inode})
	}
}

// Acknowledge notes that a session knows of the loss of its locks on a file.
func (t *Table) Acknowledge(session, inode uint64) { t.revoked.Delete(pinKey{session, inode}) }

// IsRevoked tells whether a session has lost its locks on a file, and has not acknowledged that.
func (t *Table) IsRevoked(session, inode uint64) bool {
	_, revoked := t.revoked.Get(pinKey{session, inode})
	return revoked
}

// Revoked returns the files for which IsRevoked is true.
func (t *Table) Revoked(session uint64) []uint64 { return inodesOf(t.revoked, session) }

// CodeRevoked writes or reads the marks of revoked pins in a snapshot. Call it after Code, which reads the pins.
func (t *Table) CodeRevoked(x *document.Coder) {
	const name = "revoked_file_locks"
	if !x.Optional(name, t.revoked.Len() > 0) {
		return
	}
	document.Records(x, name, func(yield func(*pinKey) bool) {
		t.revoked.Scan(func(k pinKey) bool { return yield(&k) })
	}, (*pinKey).code, func(k *pinKey) error {
		if !t.Pinned(k.session, k.inode) {
			return errors.New("its session has not pinned the file")
		}
		if _, twice := t.revoked.Set(*k); twice {
			return document.ErrTwice
		}
		return nil
	})
}

func (k *pinKey) code(x *document.Coder) {
	for x.Fields() {
		document.Number(x, "inode", &k.inode, math.MaxUint64)
		document.Number(x, "session", &k.session, math.MaxUint64)
	}
}
