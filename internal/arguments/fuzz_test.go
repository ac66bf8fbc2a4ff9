package arguments

import (
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

// FuzzParseSize: a size is never negative and never wraps around, and what a flag
// shows of it is read as the same.
func FuzzParseSize(f *testing.F) {
	for _, text := range []string{"", "0", "4MiB", "512k", "1048576", "-1", "+1", "9223372036854775807", "4611686018427387904", "4294967296g", "4294967297g", "1 k", "1kk", "k", "1.5 TiB", "10GB"} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		n, err := dfs.ParseSize(text)
		if err != nil {
			if dfs.CodeOf(err) != dfs.Invalid || n != 0 {
				t.Fatalf("%q: %d, %v", text, n, err)
			}
			return
		}
		digits, err := strconv.ParseInt(strings.TrimRight(text, "kKmMgGiIbB"), 10, 64)
		if n < 0 || n > 1<<62 || err == nil && (n < digits || digits > 0 && n%digits != 0) {
			t.Fatalf("%q is %d, %v", text, n, err)
		}
		again := Size(0)
		if shown := Size(n); n > 0 && (again.Set(shown.String()) != nil || again != shown) {
			t.Fatalf("%q is %d, shown as %q", text, n, shown.String())
		}
	})
}

// FuzzParseDuration: what Go reads keeps its meaning, the sign never wraps around, and what a flag
// shows of a duration is read as the same.
func FuzzParseDuration(f *testing.F) {
	for _, text := range []string{"", "0", "1h30m", "-1.5d", "292y", "293y", "2 weeks ago", "1M", "9223372036854775807ns"} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		d, err := ParseDuration(text)
		if before, rejection := time.ParseDuration(text); rejection == nil && (err != nil || d != before) {
			t.Fatalf("%q is %s, %v; want %s", text, d, err, before)
		}
		if err != nil && (dfs.CodeOf(err) != dfs.Invalid || d != 0) || d < 0 && !strings.Contains(text, "-") {
			t.Fatalf("%q is %s, %v", text, d, err)
		}
		again := Duration(0)
		if shown := Duration(d); again.Set(shown.String()) != nil || again != shown {
			t.Fatalf("%q is %s, shown as %q", text, d, shown.String())
		}
	})
}
