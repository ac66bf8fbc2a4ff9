package document

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"testing"
)

// A pipelined section takes the records of a plain one, and reports the same first fault.
func TestPipelinedIsLikeSection(t *testing.T) {
	const many = 3*batchCount*batchRecords + 7
	for _, c := range []struct{ count, refused, malformed int }{
		{0, -1, -1}, {1, -1, -1}, {batchRecords, -1, -1}, {many, -1, -1},
		{5, 3, -1}, {5, -1, 3}, {5, 2, 3}, {5, 3, 2},
		{many, 0, -1}, {many, batchRecords, -1}, {many, many - 1, -1}, {many, -1, batchRecords},
		{many, 700, 701}, {many, 700, 3000}, {many, 701, 700}, {many, 700, many - 1},
	} {
		var text bytes.Buffer
		var taken []int64
		code := func(pipelined bool) func(*Coder) {
			return func(x *Coder) {
				x.Begin("format", new(uint64(1)))
				fields := func(n *int64) {
					for x.Fields() {
						Number(x, "n", n, many)
					}
				}
				write := func() {
					for i := range c.count {
						if i == c.malformed {
							i = many + 1
						}
						fields(new(int64(i)))
					}
				}
				take := func(n *int64) error {
					if *n == int64(c.refused) {
						return errors.New("it is refused")
					}
					taken = append(taken, *n)
					return nil
				}
				if pipelined {
					Pipelined(x, "records", write, fields, take)
					return
				}
				x.Section("records", write, func() error {
					var n int64
					if fields(&n); !x.Good() {
						return nil
					}
					return take(&n)
				})
			}
		}
		if err := Write(&text, code(true)); err != nil {
			t.Fatal(err)
		}
		wantErr := Read(bytes.NewReader(text.Bytes()), int64(text.Len()), code(false))
		want := taken
		taken = nil
		err := Read(bytes.NewReader(text.Bytes()), int64(text.Len()), code(true))
		if fmt.Sprint(err) != fmt.Sprint(wantErr) || (err == nil) != (c.refused < 0 && c.malformed < 0) || !slices.Equal(taken, want) {
			t.Errorf("%+v: %d records and %v; want %d and %v", c, len(taken), err, len(want), wantErr)
		}
	}
}
