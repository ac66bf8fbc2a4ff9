package fsm

import (
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

// bringsAttributes tells whether a command has a dfs.Attributes anywhere.
func bringsAttributes(t reflect.Type) bool {
	switch t.Kind() {
	case reflect.Pointer:
		return bringsAttributes(t.Elem())
	case reflect.Struct:
		return slices.ContainsFunc(reflect.VisibleFields(t), func(f reflect.StructField) bool { return f.IsExported() && bringsAttributes(f.Type) })
	}
	return t == reflect.TypeFor[dfs.Attributes]()
}

func textOf(t *testing.T, pattern string) (text string) {
	names, err := filepath.Glob(pattern)
	if err != nil || len(names) == 0 {
		t.Fatalf("nothing matches %s: %v", pattern, err)
	}
	for _, name := range names {
		content, err := os.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		if !strings.HasSuffix(name, "_test.go") {
			text += string(content)
		}
	}
	return text
}

// These are steps of "Add a state machine command" in CONTRIBUTING.md.
func TestNoCommandLacksAStep(t *testing.T) {
	handlers := textOf(t, "../namenode/internal/api/namespace/*.go")
	notForUsers := []string{"DropLost", "RecordContents", "RestoreVersion", "RestoreSettings"} // although their handlers propose them
	noObjects := []string{"Symlink", "CreateBucket"}                                           // so an ACL among their attributes means nothing
	for _, k := range kinds {
		if k.create == nil {
			continue
		}
		c := k.create()
		name := reflect.TypeOf(c).Elem().Name()
		_, permits := c.(userCommand)
		_, settles := c.(aclCommand)
		_, grows := c.(interface{ grows() bool })
		if strings.Contains(handlers, "fsm."+name+"{") && !permits && !slices.Contains(notForUsers, name) {
			t.Errorf("a handler for users proposes %s, which has no permit", name)
		}
		if bringsAttributes(reflect.TypeOf(c)) && (!grows || !settles && !slices.Contains(noObjects, name)) {
			t.Errorf("%s brings attributes, and so needs grows and settleACL", name)
		}
	}
}
