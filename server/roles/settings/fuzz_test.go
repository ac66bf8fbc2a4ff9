package settings

import (
	"errors"
	"strings"
	"testing"

	"github.com/dfs-go/dfs-go/internal/arguments"
)

// FuzzParse: a file has sections of bounded size, or is refused with its name.
func FuzzParse(f *testing.F) {
	for _, text := range []string{
		"", "namenode: {id: a}", "datanode:\n  namenode: &n [a, b]\ngateway:\n  namenodes: *n\n", "a: &a [*a]", "namenode: &a {x: *a}",
		"namenode: {[a]: b}", "namenode: {}\n---\n", "\t", "gateway: {<<: {a: b}}", "namenode: {id: !!binary x}",
	} {
		f.Add([]byte(text))
	}
	f.Fuzz(func(t *testing.T, text []byte) {
		sections, err := parse("f.yaml", text)
		if err != nil {
			if !errors.As(err, new(*arguments.Error)) || !strings.HasPrefix(err.Error(), "f.yaml:") {
				t.Fatalf("%q: %v", text, err)
			}
			return
		}
		if len(sections) > 3 {
			t.Fatalf("%q has %d sections", text, len(sections))
		}
		for _, s := range sections {
			if len(s.entries) > maxEntries {
				t.Fatalf("%q has %d entries", text, len(s.entries))
			}
		}
	})
}
