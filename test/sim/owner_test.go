package sim

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/test/testbed/inproc"
)

// An owner is the only user of its files, which have up to four chunks. So it knows what each holds.
type owner struct {
	w      *world
	client *client.Client
	random *rand.Rand
	dir    string
	files  []*file
}

func (w *world) newOwner(number uint64) *owner {
	return &owner{w: w, client: w.newClient(), random: rand.New(rand.NewPCG(w.seed, 100+number)), dir: fmt.Sprint("/owner", number)}
}

// run works until ctx ends. It finishes a call that has begun.
func (o *owner) run(ctx context.Context) {
	for ctx.Err() == nil {
		f := o.nextFile()
		// A change with an unknown outcome may still take effect, so its file is only read from then on.
		if contents := f.contents(now()); len(contents) > 1 || o.random.IntN(3) == 0 {
			o.w.read(o.client, f)
		} else {
			o.change(f, contents[0])
		}
		time.Sleep(time.Second)
	}
}

func (o *owner) nextFile() *file {
	if len(o.files) < 3 || o.random.IntN(8) == 0 {
		o.files = append(o.files, o.w.newFile(fmt.Sprint(o.dir, "/f", len(o.files))))
	}
	return pick(o.random, o.files)
}

// change writes, appends to or removes a file.
func (o *owner) change(f *file, before []byte) {
	ctx := context.Background()
	data := inproc.Content(pick(o.random, []int{1, 4 << 10, 70 << 10, 200 << 10}), o.random.Uint64())
	options := client.UploadOptions{Size: int64(len(data)), ChunkSize: 64 << 10}
	var action string
	var err error
	switch choice := o.random.IntN(5); {
	case before != nil && choice == 0:
		action = "remove"
		f.begin(nil)
		err = o.client.Remove(ctx, f.path)
	case before != nil && choice == 1:
		action = fmt.Sprint("append ", len(data), " bytes to")
		f.begin(slices.Concat(before, data))
		_, err = o.client.Append(ctx, f.path, bytes.NewReader(data), client.UploadOptions{Size: options.Size})
	default:
		action = fmt.Sprint("write ", len(data), " bytes to")
		f.begin(data)
		options.Overwrite = true
		_, err = o.client.Upload(ctx, f.path, bytes.NewReader(data), options)
	}
	o.w.record("%s %s: %v", action, f.path, err)
	switch {
	case err == nil:
		f.acknowledge()
	case !errors.Is(err, client.ErrUnknownOutcome):
		f.refuse()
	}
}
