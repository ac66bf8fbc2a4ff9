package dfs_test

import (
	"context"
	"strings"
	"testing"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

func TestParseTrace(t *testing.T) {
	for _, test := range []struct {
		sent string
		item int
		want string
	}{
		{"abc", dfs.WholeRequest, "abc"},
		{"abc", 5, "abc"},
		{"a,,c", dfs.WholeRequest, "a,,c"},
		{"a,,c", 0, "a"},
		{"a,,c", 1, ""},
		{"a,,c", 2, "c"},
		{"a,,c", 3, ""},
		{"a b", dfs.WholeRequest, ""},
		{"a,\x1b[2J", 0, ""},
		{strings.Repeat("a", 65), dfs.WholeRequest, ""},
		{strings.Repeat("a,", 63) + "z", 63, "z"},
		{strings.Repeat("a,", 64) + "z", 0, ""},
	} {
		if got := dfs.ParseTrace(test.sent, test.item); got != test.want {
			t.Errorf("item %d of %q is %q, want %q", test.item, test.sent, got, test.want)
		}
	}
}

func FuzzParseTrace(f *testing.F) {
	f.Add("0123456789abcdef", -1)
	f.Add("a,,b\n", 2)
	f.Fuzz(func(t *testing.T, sent string, item int) {
		if got := dfs.ParseTrace(sent, item); len(got) > 64*65 || dfs.Printable(got) != got || strings.ContainsAny(got, ` "=`) {
			t.Errorf("%q becomes %q", sent, got)
		}
	})
}

// Changes that share a trace ID must not be taken for retries of each other.
func TestRequestIDsOfOneTraceDiffer(t *testing.T) {
	ctx, trace := dfs.WithTrace(t.Context())
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	first, second := dfs.RequestIDIn(ctx), dfs.RequestIDIn(ctx)
	if len(trace) != 16 || first == second || !strings.HasPrefix(string(first), trace) || len(first) != 32 {
		t.Errorf("trace %s has the request IDs %s and %s", trace, first, second)
	}
	if id := dfs.RequestIDIn(dfs.Traced(ctx, strings.Repeat("a,", 40))); !dfs.IsRandomHex(string(id)) {
		t.Errorf("the list of a batch got into %s", id)
	}
	if allocations := testing.AllocsPerRun(10, func() { dfs.TraceIn(ctx) }); allocations != 0 {
		t.Errorf("to find the trace ID takes %v allocations", allocations)
	}
}
