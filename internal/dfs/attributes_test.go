package dfs

import (
	"encoding/json"
	"strings"
	"testing"
)

func TestAttributesInJSON(t *testing.T) {
	for text, want := range map[string]Code{
		`{}`: "", `{"b":"","a":"ü","mode":"7777","mtime":"2030-01-31T12:00:00.5Z"}`: "",
		`{"a":"1","a":"2"}`: Invalid, `{"a":null}`: Invalid, `{"a":{}}`: Invalid, `[]`: Invalid, `{"":"x"}`: Invalid, `{"a\n":"x"}`: Invalid, `{"a":"\u0000"}`: Invalid,
		`{"mode":"8"}`: Invalid, `{"mode":"10000"}`: Invalid, `{"mtime":"2030-01-31T12:00:00+01:00"}`: Invalid,
		`{"a":"` + strings.Repeat("x", MaxAttributeBytes-2) + `"}`: TooLarge,
	} {
		if err := json.Unmarshal([]byte(text), new(Attributes)); CodeOf(err) != want {
			t.Errorf("%.80s: %v; want %q", text, err, want)
		}
	}
}

// What is read from JSON is valid, and what is valid survives JSON.
func FuzzAttributes(f *testing.F) {
	f.Add(`{"a":"b","mode":"644"}`)
	f.Add("a\x00b\x00mtime\x002030-01-31T12:00:00Z\x00")
	f.Fuzz(func(t *testing.T, text string) {
		a, again := Attributes(text), Attributes("")
		if !a.Valid() && json.Unmarshal([]byte(text), &a) != nil {
			return
		}
		encoded, err := json.Marshal(a)
		if err != nil || !a.Valid() || json.Unmarshal(encoded, &again) != nil || again != a {
			t.Errorf("%q came back as %q, %v", a, again, err)
		}
	})
}
