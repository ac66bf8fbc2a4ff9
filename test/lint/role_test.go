package lint

import (
	"io/fs"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// TestTheRoleKnowsItsOwnVariables, or it would warn of one of them as misspelt.
func TestTheRoleKnowsItsOwnVariables(t *testing.T) {
	role := os.DirFS("../../packaging/ansible/roles/dfs")
	variable := regexp.MustCompile(`\bdfs_[a-z_]+`)
	vars, err := fs.ReadFile(role, "vars/main.yml")
	if err != nil {
		t.Fatal(err)
	}
	_, list, _ := strings.Cut(string(vars), "dfs_known_variables:")
	known := variable.FindAllString(list, -1)
	err = fs.WalkDir(role, ".", func(file string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		text, err := fs.ReadFile(role, file)
		for _, name := range variable.FindAllString(string(text), -1) {
			if !slices.Contains(known, name) {
				t.Errorf("%s uses %s, which dfs_known_variables lacks", file, name)
			}
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
}
