package request

import (
	"fmt"
	"math"

	"github.com/dfs-go/dfs-go/fsm/chunk"
	"github.com/dfs-go/dfs-go/fsm/internal/document"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// record is a remembered response as a snapshot stores it. leveled says that the snapshot is of feature level 2 or
// above, which has further fields.
type record struct {
	*Response
	rejection dfs.Error       // a copy of Response.Err; zero for none
	quota     dfs.QuotaExcess // of the rejection
	leveled   bool
}

func (r *record) code(x *document.Coder) {
	for x.Fields() {
		document.Text(x, "id", &r.ID)
		document.Number(x, "index", &r.Index, math.MaxUint64)
		document.Number(x, "command", &r.Command, math.MaxUint64)
		document.SomeNumber(x, "at", &r.Result.Index, math.MaxUint64)
		document.SomeNumber(x, "upload", &r.Result.Upload, math.MaxUint64)
		document.SomeNumber(x, "first", &r.Result.First, math.MaxUint64)
		document.SomeNumber(x, "count", &r.Result.Count, math.MaxInt32)
		if r.leveled {
			document.SomeHex(x, "digest", &r.Digest, document.IDDigits)
			document.SomeNumber(x, "made", &r.Result.ID, math.MaxUint64)
			document.SomeNumber(x, "parent", &r.Result.Parent, math.MaxUint64)
			document.SomeNumber(x, "version_id", &r.Result.Version, math.MaxUint64)
			document.SomeBool(x, "delete_marker", &r.Result.Marker)
		}
		document.SomeText(x, "path", &r.Result.Path)
		document.SomeInt(x, "size", &r.Result.Size)
		document.Positive(x, "node", &r.Result.Node, chunk.MaxNodes-1)
		document.SomeNumbers(x, "need_inventory", &r.Result.NeedInventory, chunk.MaxNodes-1)
		document.SomeBool(x, "more", &r.Result.More)
		document.SomeText(x, "code", &r.rejection.Code)
		document.SomeText(x, "message", &r.rejection.Message)
		document.SomeText(x, "reason", &r.rejection.Reason)
		document.SomeText(x, "quota_dir", &r.quota.Dir)
		document.SomeText(x, "quota_unit", &r.quota.Unit)
		document.SomeInt(x, "quota_limit", &r.quota.Limit)
		document.SomeInt(x, "quota_needed", &r.quota.Needed)
	}
}

// take adds a response that was read to m. Responses must come in the order of the log.
func (r *record) take(m Memory) error {
	if r.rejection.Code != "" {
		rejection := r.rejection
		if r.quota != (dfs.QuotaExcess{}) {
			rejection.Quota = new(r.quota)
		}
		r.Err = &rejection
	}
	if _, newest := m.Span(); r.Index < newest {
		return fmt.Errorf("a request of log entry %d comes after one of %d", r.Index, newest)
	}
	if twice := m.push(r.Response); twice {
		return document.ErrTwice
	}
	return nil
}

// Code writes the responses into a snapshot, or reads them into a new Memory. leveled says
// whether that snapshot is of level 2 or above.
func (m Memory) Code(x *document.Coder, leveled bool) {
	r := new(record) // reused for every record
	x.Section("requests", func() {
		m.Scan(func(response *Response) bool {
			*r = record{Response: response, leveled: leveled}
			if response.Err != nil {
				r.rejection = *response.Err
			}
			if r.rejection.Quota != nil {
				r.quota = *r.rejection.Quota
			}
			r.code(x)
			return x.Good()
		})
	}, func() error {
		*r = record{Response: new(Response), leveled: leveled}
		if r.code(x); !x.Good() {
			return nil // x has the fault
		}
		return r.take(m)
	})
}
