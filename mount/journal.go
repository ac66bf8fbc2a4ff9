//go:build linux

package mount

import (
	"context"
	"path"
	"strings"
	"syscall"

	"github.com/dfs-go/dfs-go/internal/localfs/posix"
	"github.com/dfs-go/dfs-go/mount/internal/openfile"
)

// guardJournal keeps a process that has lost its locks on an SQLite database from deleting the rollback journal. SQLite
// deletes the journal by its name, which may now be that of the next holder's journal. Without that, a crash of the
// next holder would leave half a transaction.
//
// The result is the inode that the deletion must find under the name, or 0 for any. So a request that an outage has
// held up fails too, and the kernel's second try comes here again.
func guardJournal(ctx context.Context, fs *fileSystem, at name, thread uint32) (inode uint64, _ error) {
	databaseName, isJournal := strings.CutSuffix(at.Name, "-journal")
	if !isJournal {
		return 0, nil
	}
	databasePath := path.Join(fs.nodes.Info(at.Dir).Path, posix.EscapeName(databaseName))
	databases := fs.files.OpenAt(databasePath, func(h *openfile.Handle) bool { return sameProcess(h.Opener, thread) })
	if len(databases) == 0 {
		return 0, nil
	}
	journal := fs.nodes.Child(at)
	isOwn := journal != nil && fs.nodes.FileOf(journal).createdHere.Load()
	if !isOwn || fs.session.renewalDue() { // the mount may not know of the loss yet
		fs.session.Renew(ctx)
	}
	for _, database := range databases {
		if database.State() == openfile.Lost || database.LocksLost() {
			fs.log.Warn("the journal of a database is not deleted, because its program has lost the database", "path", databasePath)
			return 0, syscall.EIO
		}
	}
	if journal != nil {
		inode = fs.nodes.Info(journal).Inode
	}
	return inode, nil
}
