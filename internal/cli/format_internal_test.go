package cli

import (
	"bytes"
	"encoding/json"
	"errors"
	"reflect"
	"strings"
	"testing"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/internal/protocol"
)

// Names from elsewhere must not play with the terminal in JSON, either, and stay
// what they are for whoever decodes them.
func TestJSONIsPrintable(t *testing.T) {
	names := []string{
		"plain", "häßlich", "文件", "a\u202eb", "a\u2028b", "zero\u200bwidth", "c1\u009b2J", "del\x7f", "tag\U000e0041", `back\slash`, `"quoted" <&>`, "\U0001f600",
	}
	var out bytes.Buffer
	if err := (&app{stdout: &out}).printJSON(names); err != nil {
		t.Fatal(err)
	}
	for _, r := range []string{"\u202e", "\u2028", "\u200b", "\u009b", "\x7f", "\U000e0041"} {
		if strings.Contains(out.String(), r) {
			t.Errorf("%q is printed as it is", r)
		}
	}
	for _, name := range []string{"häßlich", "文件", "<&>", "\U0001f600"} {
		if !strings.Contains(out.String(), name) {
			t.Errorf("%q is not printed as it is", name)
		}
	}
	var got []string
	if err := json.Unmarshal(out.Bytes(), &got); err != nil || !reflect.DeepEqual(got, names) {
		t.Errorf("got %q, %v", got, err)
	}
}

// A listing is printed as it comes, and looks as one that was printed at once.
func TestListingAsJSON(t *testing.T) {
	for _, count := range []int{0, 1, 3, 5000} {
		whole := protocol.Listing{Entries: []protocol.Entry{}}
		for i := range count {
			whole.Entries = append(whole.Entries, protocol.Entry{Name: strings.Repeat("n", i%7) + "\u202e", Size: int64(i)})
		}
		var at, bit bytes.Buffer
		if err := (&app{stdout: &at}).printJSON(whole); err != nil {
			t.Fatal(err)
		}
		err := (&app{stdout: &bit}).listJSON(func(yield func(client.Entry, error) bool) {
			for _, entry := range whole.Entries {
				if !yield(client.Entry{Name: entry.Name, Size: entry.Size}, nil) {
					return
				}
			}
		})
		if err != nil || at.String() != bit.String() {
			t.Errorf("%d entries: %v\n%.300s\n%.300s", count, err, at.String(), bit.String())
		}
	}
	var out bytes.Buffer
	broken := errors.New("broken")
	err := (&app{stdout: &out}).listJSON(func(yield func(client.Entry, error) bool) { yield(client.Entry{}, broken) })
	if !errors.Is(err, broken) || out.Len() > 0 {
		t.Errorf("%v, %q", err, out.String())
	}
}
