package posix

import (
	"strings"
	"testing"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

func TestStoredForms(t *testing.T) {
	for _, name := range []string{"café", "caf%E9", "\ufffd", "Icon\uf00d", "Icon␍", "~x0123456789abcdef~caf%E9", "~x0123456789abcdef~%%"} {
		if EscapeName(name) != name || UnescapeName(name, dfs.Attributes("")) != name {
			t.Errorf("%q does not stay as it is", name)
		}
	}
	if got := EscapeName("caf\xe9.txt"); got != "~x9c03503956b369f4~caf%E9.txt" {
		t.Errorf("the stored form has changed to %q", got)
	}
	for _, name := range []string{"..", "plain", "\xff/x", "\x00"} {
		if stored := encodeName(name); Unescape(stored) != stored {
			t.Errorf("a stored name can pose as %q", name)
		}
	}
}

func FuzzRoundTrip(f *testing.F) {
	for _, seed := range []string{
		"a", "%\r\u0085\ufffd", EscapeName("\xff"), EscapeName(EscapeName("\xff")), strings.Repeat("\xe9", 255), "\n" + strings.Repeat("é", 127),
		EscapeName(strings.Repeat("\xe9", 78)), "/../\xff//", strings.Repeat("\xff/", 2047), strings.Repeat("\xff", 4095),
	} {
		f.Add(seed)
	}
	attributes := func(t *testing.T, all map[string]string) dfs.Attributes {
		delete(all, "")
		packed, err := dfs.NewAttributes(all)
		if err != nil {
			t.Fatal(err)
		}
		return packed
	}
	f.Fuzz(func(t *testing.T, text string) {
		if strings.Contains(text, "\x00") || len(text) >= dfs.MaxPathLength {
			return
		}
		stored, long := EscapeTarget(text)
		of := attributes(t, map[string]string{dfs.AttrTarget: stored, dfs.AttrLongTarget: long})
		if got := UnescapeTarget(stored, of); got != text || len(stored) > dfs.MaxPathLength {
			t.Errorf("the target %q is stored as %q and read as %q", text, stored, got)
		}
		if strings.Contains(text, "/") || len(text) > dfs.MaxNameLength || strings.Trim(text, ".") == "" {
			return
		}
		attribute, value := LongName(text)
		got := UnescapeName(EscapeName(text), attributes(t, map[string]string{attribute: value}))
		if err := dfs.CheckName(EscapeName(text)); got != text || err != nil {
			t.Errorf("the name %q is stored as %q and read as %q: %v", text, EscapeName(text), got, err)
		}
	})
}
