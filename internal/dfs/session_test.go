package dfs

import "testing"

func TestParseSession(t *testing.T) {
	for text, want := range map[string]Session{"7": {7, false}, "7;exclusive": {7, true}} {
		if got, err := ParseSession(text); got != want || err != nil || got.String() != text {
			t.Errorf("%q is %+v: %v", text, got, err)
		}
	}
	for _, text := range []string{"0", "-7", "+7", ";exclusive", "7;", "7;shared", "7;exclusive;exclusive", "18446744073709551616"} {
		if got, err := ParseSession(text); CodeOf(err) != Invalid {
			t.Errorf("%q is %+v: %v", text, got, err)
		}
	}
}
