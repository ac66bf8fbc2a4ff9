//go:build linux

package mount

import (
	"context"
	"strings"
	"syscall"

	"github.com/dfs-go/dfs-go/mount/internal/openfile"
)

// checkJournal refuses to delete the rollback journal of an SQLite database for a process that has lost its locks on
// that database. SQLite deletes the journal by its name, which may now be that of the next holder's journal. Without
// it, a crash of that holder would leave half a transaction.
func checkJournal(ctx context.Context, fs *fileSystem, at name, thread uint32) error {
	if !strings.HasSuffix(at.Name, "-journal") {
		return nil
	}
	journal, err := fs.nodes.LocationIn(at)
	if err != nil {
		return err
	}
	if fs.session.renewalDue() { // the mount may have been away, and not know of the loss yet
		fs.session.Renew(ctx)
	}
	database := strings.TrimSuffix(journal.Path, "-journal")
	ofCaller := func(h *openfile.Handle) bool { return h.Opener == thread || sameProcess(h.Opener, thread) }
	if !fs.files.HasLostLocks(database, ofCaller) {
		return nil
	}
	fs.log.Warn("a journal is not deleted, because its program has lost the database", "path", journal.Path)
	return syscall.EIO
}
