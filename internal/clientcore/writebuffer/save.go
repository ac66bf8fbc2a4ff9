package writebuffer

import (
	"github.com/dfs-go/dfs-go/internal/clientcore/upload"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
)

// BeginSave says that a program has opened the file of a shared buffer for writing. In a versioned bucket
// the commits that follow make one new version. Webhooks hear of them only
// after FinishSave.
func (b *Buffer) BeginSave() {
	b.writer = 0
	b.saving = b.shared
}

// FinishSave merges the buffer, and tells the cluster that the file is complete. It does so even if nothing was
// written, because the creation of the file may have marked it unfinished. Later commits belong to the next save.
func (b *Buffer) FinishSave() error {
	if err := b.Merge(""); err != nil {
		return err
	}
	b.writer = 0
	if !b.shared || b.finished {
		return nil
	}
	request := protocol.WriteRequest{FileRef: b.ref(), Edits: []dfs.Edit{}, Finish: true}
	err := b.client.Uploads.SendWrite(b.sending, &upload.Write{Request: request})
	b.finished = err == nil
	return b.public(err)
}
