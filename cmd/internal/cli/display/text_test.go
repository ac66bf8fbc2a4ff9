package display

import (
	"testing"
	"time"
)

func TestTimes(t *testing.T) {
	now := time.Now()
	for want, at := range map[string]time.Time{"never": {}, "1.5s ago": now.Add(-1500 * time.Millisecond), "0s ago": now.Add(time.Hour)} {
		if got := Age(at, now); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
	if got := Time(time.Time{}); got != "" {
		t.Errorf("got %q", got)
	}
}

// Names from elsewhere must not control the terminal.
func TestOneLine(t *testing.T) {
	for text, want := range map[string]string{
		"a\nb\x1b[31mc\u0085d":   `a\nb\x1b[31mc\u0085d`,
		"a\u202eb\u2066c\u2028d": `a\u202eb\u2066c\u2028d`,
		"häßlich 文件 ✓":           "häßlich 文件 ✓",
	} {
		if got := Line(text); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
	if got := Sentence("one\ntwo\n"); got != "one; two" {
		t.Errorf("got %q", got)
	}
}
