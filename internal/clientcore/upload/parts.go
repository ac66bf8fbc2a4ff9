package upload

import (
	"context"

	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
)

// Begin opens an upload of a file that is made of parts: new bytes (Cut) and chunks of other files (Adopt). The
// caller must have called Options.Prepare, and must call RunWith.
func (up *Uploader) Begin(ctx context.Context, path dfs.Path, options Options) (*Upload, error) {
	u := up.newUpload(path, options)
	if err := u.open(ctx, options); err != nil {
		return nil, NotStored(ctx, path, err)
	}
	u.bufferSize = u.chunkSize
	return u, nil
}

// Suits tells whether the chunks of another file may become part of this one.
func (u *Upload) Suits(file *protocol.File) bool {
	wholeChunks := file.Window == nil || file.Window.FirstChunk != nil
	durableEnough := dfs.MinReplicas(file.Replication) >= dfs.MinReplicas(u.replication)
	return wholeChunks && durableEnough && file.ChunkSize <= u.chunkSize
}

// Adopt has the commit take chunks of another file.
func (u *Upload) Adopt(chunks protocol.Adoption) { u.adopted = append(u.adopted, chunks) }

// AdoptNext extends the last Adoption by the next chunk of the same file.
func (u *Upload) AdoptNext() { u.adopted[len(u.adopted)-1].Count++ }

// Expect says how many bytes the next Cut will get, so that it takes no more memory than they need.
func (u *Upload) Expect(size int64) {
	u.bufferSize = min(u.chunkSize, size+1) // one more, to see the end
}
