package request

import (
	"strings"
	"testing"
	"unicode/utf8"
)

func TestShortened(t *testing.T) {
	for _, sentence := range []string{"", "short", strings.Repeat("x", MaxSentence), strings.Repeat("x", MaxSentence+1), strings.Repeat("é", 4000), "a" + strings.Repeat("\U0001f600", 1000)} {
		got := shortened(sentence)
		if len(got) > MaxSentence || !utf8.ValidString(got) || len(sentence) <= MaxSentence && got != sentence {
			t.Errorf("%.20q of %d bytes became %q", sentence, len(sentence), got)
		}
	}
}
