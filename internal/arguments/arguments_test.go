package arguments

import (
	"strings"
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

func TestSizes(t *testing.T) {
	for text, want := range map[string]int64{
		"0": 0, "1": 1, "010": 10, "+5": 5, "7b": 7, "512 B": 512, "12 bytes": 12, "1048576": 1 << 20,
		"4k": 4 << 10, "4K": 4 << 10, "4KiB": 4 << 10, "1m": 1 << 20, "4MiB": 4 << 20, "2g": 2 << 30, "2Gi": 2 << 30,
		"1T": 1 << 40, "2TiB": 2 << 40, "3p": 3 << 50, "4EiB": 1 << 62, "4kB": 4000, "4MB": 4e6, "10gb": 10e9, "1.1TB": 11e11,
		"1.5G": 3 << 29, ".5k": 512, "4.0 MiB": 4 << 20, " 4\u00a0MiB\r\n": 4 << 20, "1.1k": 1127, "0.0001k": 1,
		"4611686018427387903": 1<<62 - 1,
	} {
		if got, err := dfs.ParseSize(text); err != nil || got != want {
			t.Errorf("%q: got %d, %v; want %d", text, got, err, want)
		}
	}
	refused(t, dfs.ParseSize, "is not a size", "", " ", "-1", "++1", "m", ".", "4x", "4mm", "1.5", "1,5G", "1,000", "1.2.3k", "1e3", "0x10", "1/2k", "1G512M", "4 4", "NaN", "10Mbit")
	refused(t, dfs.ParseSize, "too large", "99999999999999999999", "9999999999g", "4.1E", "4611686018427387905")
}

func TestDurations(t *testing.T) {
	const day = 24 * time.Hour
	for text, want := range map[string]time.Duration{
		"0": 0, "0d": 0, "90s": 90 * time.Second, "1h30m0.5s": 90*time.Minute + time.Second/2, "5m": 5 * time.Minute, "-1h": -time.Hour, "3µs": 3000,
		"30d": 30 * day, "30D": 30 * day, "2w": 14 * day, "1d12h": 36 * time.Hour, "1.5d": 36 * time.Hour, "-1d1h": -25 * time.Hour, "+1d": day,
		"1y": 365 * day, "6mo": 180 * day, "1d 500ms": day + time.Second/2, "15min": 15 * time.Minute, " 24H\r\n": day,
		"1 second": time.Second, "3 minutes": 3 * time.Minute, "2 years": 730 * day, "1m2.3s ago": 62300 * time.Millisecond,
	} {
		if got, err := ParseDuration(text); err != nil || got != want {
			t.Errorf("%q: got %s, %v; want %s", text, got, err, want)
		}
	}
	refused(t, ParseDuration, "is not a duration", "", "-", "d", "soon", "1x", "1,5d", "1d-1h", "--1d", "2030-01-31", "1:30", "ago")
	refused(t, ParseDuration, "needs a unit", "30", "1.5", "1d12")
	refused(t, ParseDuration, "minutes or months", "1M")
	refused(t, ParseDuration, "too long", "293y", "200y200y", "9999999999999999999999h")
}

func refused[T comparable](t *testing.T, parse func(string) (T, error), says string, texts ...string) {
	t.Helper()
	for _, text := range texts {
		if got, err := parse(text); got != *new(T) || err == nil || !strings.Contains(err.Error(), says) {
			t.Errorf("%q: got %v, %v; want an error with %q", text, got, err, says)
		}
	}
}

func TestSplitList(t *testing.T) {
	if got := strings.Join(SplitList(" a, b,,c, "), "|"); got != "a|b|c" {
		t.Errorf("got %q", got)
	}
}
