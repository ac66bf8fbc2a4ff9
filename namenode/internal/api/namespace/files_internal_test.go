package namespace

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/fsm/access"
	"github.com/dfs-go/dfs-go/internal/admission"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/namenode/internal/api"
)

func entriesOf(names ...string) []fsm.Entry {
	var entries []fsm.Entry
	for _, name := range names {
		entries = append(entries, fsm.Entry{Name: name, Path: "/dir/" + name, MTime: time.UnixMilli(7), Size: 9, Chunks: 1, Replication: 3})
	}
	return entries
}

// TestListingsInBytes: a page ends where there is no room for more, and says so.
func TestListingsInBytes(t *testing.T) {
	long := strings.Repeat("<", 200) // six bytes each
	for _, test := range []struct {
		name    string
		entries []fsm.Entry
		more    bool
		bytes   int
		want    int
		cursor  string
	}{
		{"empty", nil, false, 1000, 0, ""},
		{"all", entriesOf("a", "b"), false, 1000, 2, ""},
		{"more", entriesOf("a", "b"), true, 1000, 2, "b"},
		{"no room", entriesOf("a", "b", "c"), true, 250, 2, "b"},
		{"no room but for the last", entriesOf("a", "b", "c"), false, 450, 3, ""},
		{"one at least", entriesOf(long, "b"), false, 1, 1, long},
		{"in JSON", entriesOf(long, long+"b", long+"c"), false, 4000, 2, long + "b"},
	} {
		encoded, err := encodeListing(test.entries, test.more, test.bytes)
		if err != nil {
			t.Fatal(err)
		}
		var got protocol.Listing
		if err := json.Unmarshal(encoded, &got); err != nil {
			t.Fatalf("%s: %v in %s", test.name, err, encoded)
		}
		if len(got.Entries) != test.want || got.Cursor != test.cursor || got.Entries == nil {
			t.Errorf("%s: %d entries and cursor %.20q in %d bytes", test.name, len(got.Entries), got.Cursor, len(encoded))
		}
		got.Entries = append(make([]protocol.Entry, 0), got.Entries...)
		plain, err := json.Marshal(got)
		if err != nil || string(plain) != string(encoded) {
			t.Errorf("%s: %s, want %s", test.name, encoded, plain)
		}
	}
}

// TestListingsAreChargedForWhatIsThere, not for their limit. Long names after short ones
// still come in the same page.
func TestListingsAreChargedForWhatIsThere(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := serve(t)
		for i := range 40 {
			name := fmt.Sprintf("%02d%s", i, strings.Repeat("x", i/20*250))
			s.Must(protocol.Mkdir, "/mkdir", protocol.MkdirRequest{Path: "/" + name}, nil)
		}
		var all protocol.Listing
		if s.Must(protocol.List, "/list?path=/", nil, &all); len(all.Entries) != 40 || all.Cursor != "" {
			t.Errorf("%d entries, cursor %.20q", len(all.Entries), all.Cursor)
		}
		const page = 40_000
		for _, test := range []struct {
			after string
			limit int
		}{{"", 18}, {"", 1000}, {"30", 1000}, {"99", 1000}} {
			err := s.State.ReadAs(access.Caller{}, func(v fsm.View, _ *fsm.State) error {
				entries, _, err := v.List(dfs.Root, test.after, test.limit)
				got, failed := listingBytes(v, dfs.Root, test.after, test.limit, page)
				// A slash is counted twice in the root.
				if want := min(page, 2*(sizeOf(entries)+int64(len(entries)))); got != want {
					t.Errorf("%+v: charged for %d bytes, want %d", test, got, want)
				}
				return errors.Join(err, failed)
			})
			if err != nil {
				t.Error(err)
			}
		}
	})
}

// TestListingsShrinkWhileMemoryIsShort: whoever holds the memory delays no listing.
func TestListingsShrinkWhileMemoryIsShort(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const names, size = 300, 16 << 20
		s := serve(t)
		for i := range names {
			s.Must(protocol.Mkdir, "/mkdir", protocol.MkdirRequest{Path: fmt.Sprintf("/%03d", i)}, nil)
		}
		for _, test := range []struct {
			left          int64
			least, utmost int
		}{{size, names, names}, {2 << 20, fewEntries + 1, names - 1}, {0, fewEntries, fewEntries}} {
			budget := admission.NewBudget(size)
			hoard := budget.Open("neighbour")
			hoard.Owe(size - test.left)
			request := &api.Request{Request: httptest.NewRequest(http.MethodGet, "/list", nil), Account: budget.Open("neighbour")}
			began := time.Now()
			entries, more, err := (&Namespace{Backend: s.Backend}).entries(request, dfs.Root, "", protocol.DefaultListLimit, api.PageBytes)
			if err != nil || len(entries) < test.least || len(entries) > test.utmost || more != (len(entries) < names) {
				t.Errorf("%+v: %d entries, more: %t, %v", test, len(entries), more, err)
			}
			if waited := time.Since(began); waited > 0 {
				t.Errorf("%+v: the listing waited %s", test, waited)
			}
		}
	})
}
