package client

import (
	"github.com/dfs-go/dfs-go/internal/clientcore/upload"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
)

// BeginSave says that a program has opened the file of a shared draft for writing. In a versioned bucket
// the commits that follow make one new version. Webhooks hear of them only
// after FinishSave.
func (d *Draft) BeginSave() {
	d.writer = 0
	d.saving = d.shared
}

// FinishSave merges the draft and says that the file is whole, also after MakeOptions.Unfinished.
// Later commits belong to the next save.
func (d *Draft) FinishSave() error {
	if err := d.Merge(Attributes{}); err != nil {
		return err
	}
	d.writer = 0
	if !d.shared || d.finished {
		return nil
	}
	err := d.c.uploads.SendWrite(d.sending, &upload.Write{Request: protocol.WriteRequest{FileRef: d.ref(), Edits: []dfs.Edit{}, Finish: true}})
	d.finished = err == nil
	return outcome(err)
}
