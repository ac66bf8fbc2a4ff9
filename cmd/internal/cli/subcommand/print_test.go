package subcommand

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"reflect"
	"strings"
	"testing"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

// Names from elsewhere must not play with the terminal in JSON, either, and stay
// what they are for whoever decodes them.
func TestJSONIsPrintable(t *testing.T) {
	names := []string{
		"plain", "häßlich", "文件", "a\u202eb", "a\u2028b", "zero\u200bwidth", "c1\u009b2J", "del\x7f", "tag\U000e0041", `back\slash`, `"quoted" <&>`, "\U0001f600",
	}
	var out bytes.Buffer
	if err := (&Run{Stdout: &out}).PrintJSON(names); err != nil {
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

// TestPlainTime: nobody is told of contexts.
func TestPlainTime(t *testing.T) {
	var said bytes.Buffer
	r := &Run{Name: "dfs", Stderr: &said}
	r.Complain(fmt.Errorf("http://host1:8000: %w", context.DeadlineExceeded))
	if said.String() != "dfs: http://host1:8000: timed out\n" {
		t.Errorf("got %q", said.String())
	}
}

func TestAdviceGoesByTheReason(t *testing.T) {
	nobody := dfs.Because(dfs.NoNameNode, dfs.Errorf(dfs.Unavailable, "x"))
	quota := dfs.QuotaExcess{Dir: "/a b", Unit: "files", Limit: 3, Needed: 4}
	for _, c := range []struct {
		usesDefaultNameNodes bool
		err                  error
		want                 string
	}{
		{true, nobody, "x; " + loginAdvice},
		{true, fmt.Errorf("/a: %w", nobody), "/a: x; " + loginAdvice},
		{false, nobody, "x"},
		{true, dfs.Errorf(dfs.Unavailable, "http://localhost:8000: connection refused"), "http://localhost:8000: connection refused"},
		{false, quota.Errorf(dfs.VersionsCount, "x"), "x"},
		{false, dfs.Errorf(dfs.OverQuota, "so try 'dfs trash empty'"), "so try 'dfs trash empty'"},
	} {
		var printed strings.Builder
		r := Run{Name: "dfs", Stderr: &printed}
		r.usesDefaultNameNodes.Store(c.usesDefaultNameNodes)
		r.Complain(c.err)
		if got := printed.String(); got != "dfs: "+c.want+"\n" {
			t.Errorf("got %q, want %q", got, c.want)
		}
	}
}
