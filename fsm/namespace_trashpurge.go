package fsm

import "github.com/dfs-go/dfs-go/fsm/tree"

// mayPurgeFor tells whether a command of level 12 may purge the trash of its key when a quota is full. These
// are the commands by which WebDAV and SFTP store something. None of them takes anything out of the trash.
func mayPurgeFor(command Command) bool {
	switch command.(type) {
	case *BeginUpload, *beginUploadOwn, *AddChunks, *Commit, *PutFile, *putFileOwn, *Write, *Copy, *Rename, *Symlink:
		return true
	}
	return false
}

// applyPurging applies such a command; see tree.Tree.Purging.
func (tx *transaction) applyPurging(command Command) (result Result, err error) {
	err = tx.tree.Purging(tx.acting.purger(), func() error {
		result, err = command.apply(tx)
		return err
	})
	return result, err
}

// purger chooses the items that the caller has deleted, and could purge with EmptyTrash.
func (v View) purger() tree.Purger {
	return tree.Purger{Key: v.Key(), Permits: func(id string) bool { return v.Permit(&EmptyTrash{IDs: []string{id}}) == nil }}
}
