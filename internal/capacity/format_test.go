package capacity

import "testing"

func TestFormat(t *testing.T) {
	for bytes, want := range map[int64]string{
		0: "0 B", 1023: "1023 B", 1024: "1.0 KiB", 4 << 20: "4.0 MiB", 1<<20 - 1: "1.0 MiB", 30_000_000: "28.6 MiB", 1 << 62: "4.0 EiB", -5: "-5 B", -4 << 20: "-4.0 MiB",
	} {
		if got := Format(bytes); got != want {
			t.Errorf("%d: got %q, want %q", bytes, got, want)
		}
	}
}
