package transfer

import (
	"cmp"
	"context"
	"errors"
	"io"
	"strings"

	"github.com/dfs-go/dfs-go/client"
)

// errDense says that nothing was read or changed, and that the file has to be uploaded with zeros.
var errDense = errors.New("holes cannot be kept")

// uploadSparse is Upload for a file with holes. It is written under a temporary name, so that it
// appears whole. That takes a write grant; without one, the error is errDense.
func (t *remote) uploadSparse(ctx context.Context, key string, file *client.Source, options client.UploadOptions) (sent int64, err error) {
	staged := stagingKey(t, key)
	if t.denied(toEdit, staged) != nil || t.denied(toStage, staged) != nil || t.denied(toStage, key) != nil {
		return 0, errDense
	}
	empty := client.UploadOptions{
		Size: options.Size, Replication: options.Replication, ChunkSize: cmp.Or(options.ChunkSize, t.c.ChunkSize()),
		Overwrite: true, Attributes: options.Attributes,
	}
	if _, err := t.c.Upload(ctx, t.path(staged), strings.NewReader(""), empty); err != nil {
		return 0, err
	}
	if sent, err = t.fillSparse(ctx, t.path(staged), file, options); err == nil {
		err = t.c.RenameWith(ctx, t.path(staged), t.path(key), client.Placing{Replace: options.Overwrite})
	}
	if err != nil {
		_ = t.discard(context.WithoutCancel(ctx), staged) // the next run removes what is left
	}
	return sent, err
}

// fillSparse fills the empty file at name in two commits. The first grows it to its full size, as one hole. The second
// adds the ranges of data.
func (t *remote) fillSparse(ctx context.Context, name string, file *client.Source, options client.UploadOptions) (sent int64, err error) {
	entry, err := t.c.Lstat(ctx, name)
	if err != nil {
		return 0, err
	}
	const diskBytes, streams = 0, 1 // a draft that is written in ascending order needs no local disk
	draft, err := t.c.EditShared(ctx, entry, nil, client.NewScratch("", diskBytes, streams))
	if err != nil {
		return 0, err
	}
	defer draft.Close()
	if err := cmp.Or(draft.Grow(options.Size), draft.Merge(options.Attributes)); err != nil {
		return 0, err
	}
	buffer := make([]byte, smallFile)
	for {
		data, err := file.NextData()
		if err == io.EOF {
			break
		}
		if err != nil {
			return 0, err
		}
		for offset, end := data.Offset, data.Offset+data.Length; offset < end; {
			length := min(int64(len(buffer)), end-offset)
			if _, err := io.ReadFull(file, buffer[:length]); err != nil {
				return 0, cmp.Or(file.Check(), err) // a change of the file is the better explanation
			}
			_, err := draft.WriteAt(buffer[:length], offset)
			if err == nil {
				err = options.Throttle(ctx, length)
			}
			options.Progress(length)
			if err != nil {
				return 0, err
			}
			offset += length
			sent += length
		}
	}
	if err := file.Check(); err != nil {
		return 0, err
	}
	return sent, draft.Merge(options.Attributes)
}
