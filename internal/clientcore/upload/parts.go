package upload

import (
	"context"

	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
)

// Begin opens an upload of a file that is made of parts, with options that were prepared. The
// caller must call RunWith.
func (up *Uploader) Begin(ctx context.Context, path dfs.Path, options Options) (*Upload, error) {
	u := up.newUpload(path, options)
	if err := u.open(ctx, options); err != nil {
		return nil, NotStored(ctx, path, err)
	}
	u.buffer = u.chunkSize
	return u, nil
}

// Suits tells whether the chunks of another file may become part of this one.
func (u *Upload) Suits(file *protocol.File) bool {
	whole := file.Window == nil || file.Window.FirstChunk != nil
	return whole && file.ChunkSize <= u.chunkSize && dfs.MinReplicas(file.Replication) >= dfs.MinReplicas(u.replication)
}

// Adopt has the commit take chunks of another file.
func (u *Upload) Adopt(chunks protocol.Adoption) { u.adopted = append(u.adopted, chunks) }

// AdoptNext adds the chunk that follows those that were adopted last.
func (u *Upload) AdoptNext() { u.adopted[len(u.adopted)-1].Count++ }

// Expect says how many bytes the next Cut will get, so that it takes no more memory than they need.
func (u *Upload) Expect(size int64) {
	u.buffer = min(u.chunkSize, size+1) // one more, to see the end
}
