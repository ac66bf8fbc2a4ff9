package arguments

import (
	"strings"
	"testing"
)

func TestSizes(t *testing.T) {
	for text, want := range map[string]int64{
		"0": 0, "1": 1, "1048576": 1 << 20, "4k": 4 << 10, "4K": 4 << 10, "4KiB": 4 << 10, "1m": 1 << 20, "4MiB": 4 << 20,
		"2g": 2 << 30, "7b": 7, "-1": -1, "": -1, "m": -1, "4MB": -1, "4 MiB": -1, "4x": -1, "4mm": -1, "1.5m": -1,
		"99999999999999999999": -1, "9999999999g": -1, "+5": 5,
	} {
		got, err := ParseSize(text)
		if want < 0 && err == nil || want >= 0 && (err != nil || got != want) {
			t.Errorf("%q: got %d, %v; want %d", text, got, err, want)
		}
	}
}

func TestSplitList(t *testing.T) {
	if got := strings.Join(SplitList(" a, b,,c, "), "|"); got != "a|b|c" {
		t.Errorf("got %q", got)
	}
}
