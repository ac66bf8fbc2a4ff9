package textfile_test

import (
	"encoding/binary"
	"strings"
	"testing"
	"unicode/utf16"
	"unicode/utf8"

	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/textfile"
)

func TestDecode(t *testing.T) {
	for content, want := range map[string]string{
		"":                              "",
		"a\nb\n":                        "a\nb\n",
		"a\r\nb\rc\r\n":                 "a\nb\rc\n",
		"\xef\xbb\xbfä\r\n":             "ä\n",
		"caf\xe9\x00x":                  "caf\xe9\x00x",
		"\xff\xfe":                      "",
		"\xff\xfea\x00\r\x00\n\x00":     "a\n",
		"\xfe\xff\x00a\xd8\x3d\xde\x00": "a😀",
		"\ufffd":                        "\ufffd",
	} {
		if got, err := textfile.Decode([]byte(content)); got != want || err != nil {
			t.Errorf("%q: got %q, %v; want %q", content, got, err, want)
		}
	}
	for content, want := range map[string]string{
		"\xff\xfea\x00\n":               "UTF-16",
		"\xff\xfe\x3d\xd8":              "UTF-16",
		"\xff\xfe\x3d\xd8a\x00":         "UTF-16",
		"\xff\xfe\x00\x00a\x00\x00\x00": "UTF-32",
		"\x00\x00\xfe\xff\x00\x00\x00a": "UTF-32",
	} {
		if got, err := textfile.Decode([]byte(content)); got != "" || dfs.CodeOf(err) != dfs.Invalid || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got %q, %v; want an error that names %s", content, got, err, want)
		}
	}
}

// FuzzDecode: any bytes are decoded or refused, and a text reads the same in every encoding.
func FuzzDecode(f *testing.F) {
	for _, text := range []string{"", "a\r\n", "😀ä", "\xff\xfe\x3d\xd8"} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		if _, err := textfile.Decode([]byte(text)); err != nil && dfs.CodeOf(err) != dfs.Invalid {
			t.Fatal(err)
		}
		if strings.ContainsRune(text, utf8.RuneError) { // also what is not UTF-8
			return
		}
		var wide []byte
		for _, unit := range utf16.Encode([]rune("\ufeff" + text)) {
			wide = binary.BigEndian.AppendUint16(wide, unit)
		}
		for _, content := range [][]byte{wide, []byte("\ufeff" + text)} {
			if got, err := textfile.Decode(content); err != nil || got != strings.ReplaceAll(text, "\r\n", "\n") {
				t.Fatalf("%q: got %q, %v", content, got, err)
			}
		}
	})
}
