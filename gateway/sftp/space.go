package sftp

import (
	"errors"
	"path"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// sshfs reports the error of a write, and never that of a close. So a write that would exceed the free space or a
// quota is refused at once, and not only at the commit. Nothing is reserved: another client can still take the
// space first.
//
// To save requests, a check asks for more than the write needs. The surplus is the file's credit: the bytes that it
// may write before the next check. If the surplus does not fit, the exact amount is checked, and there is no
// credit.

const (
	// A check gives a file as much credit as its size, within these bounds.
	minCredit, maxCredit = 256 << 10, 16 << 20
	// maxUnsent is about how many bytes of a file wait for its commit. The DataNodes refuse the others as they are sent.
	maxUnsent = 4 * dfs.DefaultChunkSize
)

// admit refuses a change whose commit would not fit. The change writes written bytes, and leaves the file with size
// bytes.
func (f *file) admit(written, size int64) error {
	f.uncommitted += written
	// A change costs the bytes that it writes or those by which the file grows, whichever is more.
	if f.credit -= max(written, size-f.entry.Size); f.credit > 0 || f.gone {
		return nil
	}
	ofFile := f.amount(size, written)
	f.credit = min(max(size, minCredit), maxCredit)
	if f.checkWithCredit(ofFile) == nil {
		return nil
	}
	return f.checkExactly(ofFile)
}

// amount returns what the file counts toward quotas with a size, after so many more bytes are written.
func (f *file) amount(size, written int64) client.Amount {
	amount := client.Amount{Bytes: size, Files: 1} // the NameNode knows the replication of a new file
	if f.draft != nil {
		amount.Raw = max(1, min(size, f.draft.Allocated()+written)*int64(f.entry.Replication)) // with all replicas
	}
	return amount
}

// rivals returns the other files of the session that have something to commit.
func (f *file) rivals() map[*file]bool {
	rivals := make(map[*file]bool)
	for _, other := range f.s.files {
		if other != f && other.live() && (other.changed() || other.credit > 0) {
			rivals[other] = true
		}
	}
	return rivals
}

// checkWithCredit checks the worst case: all files of the session use up their credit, and all count toward the
// same quota.
func (f *file) checkWithCredit(amount client.Amount) error {
	extra := f.credit
	for other := range f.rivals() {
		extra += other.entry.Size + max(0, other.credit)
		amount.Files++
	}
	amount.Bytes += extra
	if amount.Raw > 0 {
		amount.Raw += extra * int64(f.entry.Replication)
	}
	return f.check(f.s.user.Preflight(f.ctx), amount, f.uncommitted+extra)
}

// checkExactly checks only what has been written so far, and takes the credit from all files of the session.
func (f *file) checkExactly(amount client.Amount) error {
	preflight, unsent := f.s.user.Preflight(f.ctx), f.uncommitted
	f.credit = 0
	for other := range f.rivals() {
		other.credit = 0
		unsent += other.uncommitted
		_ = preflight.Put(other.path, other.amount(other.entry.Size, 0), true) // it counts unless it is refused
	}
	return f.check(preflight, amount, unsent)
}

// check asks whether the amount fits the quotas, and whether the DataNodes have space for the unsent bytes.
func (f *file) check(preflight *client.Preflight, amount client.Amount, unsent int64) error {
	err := preflight.Put(f.path, amount, true)
	f.mayPut = err == nil
	if err != nil && !errors.Is(err, client.ErrForbidden) { // the open has checked the rights, which differ for an edit
		return err
	}
	freeSpace, err := f.s.user.Client.Room(f.ctx, path.Dir(f.path))
	if err != nil || unsent == 0 {
		return err
	}
	free := max(freeSpace.ClusterBytes, freeSpace.FreeBytes)         // the second knows the storage policy, but also the quotas
	if freeSpace.Full || free > 0 && free < min(unsent, maxUnsent) { // 0 may also mean DataNodes that are away, for which a commit waits
		return dfs.Errorf(dfs.NoSpace, "the DataNodes have no space for %s; delete something, or add disks", f.name)
	}
	return nil
}
