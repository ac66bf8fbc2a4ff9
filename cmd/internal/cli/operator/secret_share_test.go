package operator

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/dfs-go/dfs-go/internal/auth/credential"
)

func TestShareSecret(t *testing.T) {
	one := credential.NewSecret().Text()
	other := credential.NewSecret().Text()
	const missing = "-"
	for _, test := range []struct {
		name      string
		before    []string
		written   int
		rejection string
	}{
		{"a new cluster", []string{missing, missing, missing}, 3, ""},
		{"the first is lost", []string{missing, one + "\n", one + "\r\n"}, 1, ""},
		{"only the last is left", []string{missing, missing, one + "\n" + other}, 2, ""},
		{"none is lost during a rotation", []string{one, one + "\n" + other, one}, 0, ""},
		{"those that are left differ", []string{one, missing, other}, 0, "different secrets"},
		{"one is damaged", []string{missing, "rubbish", one}, 0, "/b "},
	} {
		t.Run(test.name, func(t *testing.T) {
			dir := t.TempDir()
			var files []string
			for i, content := range test.before {
				files = append(files, filepath.Join(dir, "abc"[i:i+1]))
				if content == missing {
					continue
				}
				if err := os.WriteFile(files[i], []byte(content), 0o600); err != nil {
					t.Fatal(err)
				}
			}
			written, err := shareSecret(files)
			if len(written) != test.written || (err == nil) != (test.rejection == "") || err != nil && !strings.Contains(err.Error(), test.rejection) {
				t.Fatalf("it has written %v: %v", written, err)
			}
			for i, file := range files {
				content, unread := os.ReadFile(file)
				if test.before[i] != missing && string(content) != test.before[i] || test.before[i] == missing && (unread == nil) != (err == nil) {
					t.Errorf("file %d is wrong: %v", i, unread)
				}
			}
			if len(written) == 0 {
				return
			}
			if _, err := commonSecret(files); err != nil {
				t.Error(err)
			}
		})
	}
}
