package backup

import (
	"io"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

// block is what a tar archive is made of, in bytes.
const block = 512

// tally counts the bytes that pass, and knows the checksum of all of them.
type tally struct {
	w     io.Writer // nil: they are only counted
	count int64
	sum   dfs.Checksum
}

func (t *tally) Write(p []byte) (n int, err error) {
	n = len(p)
	if t.w != nil {
		n, err = t.w.Write(p)
		t.sum = t.sum.Update(p[:n])
	}
	t.count += int64(n)
	return n, err
}

// lateTally is a reader whose checksum lags one tar block behind. So right after the header of an entry has been
// read, sum covers exactly the bytes before that entry, as the checksum in end.json does.
type lateTally struct {
	r     io.Reader
	count int64
	sum   dfs.Checksum // of all but what is in last
	last  []byte       // at most a block
}

func (t *lateTally) Read(p []byte) (int, error) {
	n, err := t.r.Read(p)
	t.count += int64(n)
	fresh := p[:n]
	// Hold back only the last block. The bytes before it go into the checksum: first from t.last, then from fresh.
	if excess := len(t.last) + n - block; excess > 0 {
		fromLast := min(excess, len(t.last))
		fromFresh := excess - fromLast
		t.sum = t.sum.Update(t.last[:fromLast])
		t.last = append(t.last[:0], t.last[fromLast:]...)
		t.sum = t.sum.Update(fresh[:fromFresh])
		fresh = fresh[fromFresh:]
	}
	t.last = append(t.last, fresh...)
	return n, err
}
