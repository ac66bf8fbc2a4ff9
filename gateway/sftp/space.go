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
	// maxUnsent is about how many bytes of a file are still in the gateway at its commit. Earlier bytes need no check
	// for free space, because the DataNodes refuse them as they are sent.
	maxUnsent = 4 * dfs.DefaultChunkSize
)

// The last argument of Preflight.Put: what becomes of a file that is at the path.
const replaceToTrash, replaceForGood = false, true

// admit accounts for a change, and refuses it if its commit would not fit. The change writes the given number of
// bytes, and leaves the file with newSize bytes.
func (f *file) admit(written, newSize int64) error {
	f.uncommitted += written
	growth := newSize - f.entry.Size
	f.credit -= max(written, growth)
	if f.credit > 0 || f.unlinked {
		return nil
	}
	_, err := f.checkSpace(written, newSize)
	return err
}

// checkSpace asks the cluster whether a change fits, and renews the file's credit. The lack of the right to put a
// file at the path is no error, since an edit needs other rights; it only makes mayPut false.
func (f *file) checkSpace(written, newSize int64) (mayPut bool, _ error) {
	amount := f.amount(written, newSize)
	f.credit = min(max(newSize, minCredit), maxCredit)
	if mayPut, err := f.checkWithCredit(amount); err == nil {
		return mayPut, nil
	}
	return f.checkExactly(amount)
}

// amount returns what the file counts toward quotas after a change.
func (f *file) amount(written, newSize int64) client.Amount {
	amount := client.Amount{Bytes: newSize, Files: 1} // without Raw, the NameNode assumes the replication of a new file
	if f.draft != nil {
		allocated := min(newSize, f.draft.Allocated()+written)    // without holes
		amount.Raw = max(1, allocated*int64(f.entry.Replication)) // with all replicas; 0 would mean "not given"
	}
	return amount
}

// otherPending returns the other files that the session is writing, if they have changes to commit or credit left.
func (f *file) otherPending() map[*file]bool {
	pending := make(map[*file]bool)
	for _, other := range f.s.files {
		if other != f && other.live() && (other.changed() || other.credit > 0) {
			pending[other] = true
		}
	}
	return pending
}

// checkWithCredit checks the worst case: all files of the session use up their credit, and all count toward the
// same quota.
func (f *file) checkWithCredit(amount client.Amount) (mayPut bool, _ error) {
	extra := f.credit
	for other := range f.otherPending() {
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
func (f *file) checkExactly(amount client.Amount) (mayPut bool, _ error) {
	preflight := f.s.user.Preflight(f.ctx)
	unsent := f.uncommitted
	f.credit = 0
	for other := range f.otherPending() {
		other.credit = 0
		unsent += other.uncommitted
		// A preflight adds up its changes, so the other file counts toward the quotas, unless it is refused itself.
		_ = preflight.Put(other.path, other.amount(0, other.entry.Size), replaceForGood)
	}
	return f.check(preflight, amount, unsent)
}

// check asks whether the amount fits the quotas, and whether the DataNodes have space for the unsent bytes.
func (f *file) check(preflight *client.Preflight, amount client.Amount, unsent int64) (mayPut bool, _ error) {
	err := preflight.Put(f.path, amount, replaceForGood)
	mayPut = err == nil
	if err != nil && !errors.Is(err, client.ErrForbidden) {
		return false, err
	}
	space, err := f.s.user.Client.Room(f.ctx, path.Dir(f.path))
	if err != nil {
		return false, err
	}
	if unsent == 0 {
		return mayPut, nil
	}
	// Either figure may be too low: ClusterBytes ignores the storage policy, and FreeBytes is capped by the quotas.
	free := max(space.ClusterBytes, space.FreeBytes)
	// Without Full, 0 may mean that the DataNodes are away for a moment, and a commit waits for them.
	tooLittle := free > 0 && free < min(unsent, maxUnsent)
	if space.Full || tooLittle {
		return false, dfs.Errorf(dfs.NoSpace, "the DataNodes have no space for %s; delete something, or add disks", f.name)
	}
	return mayPut, nil
}
