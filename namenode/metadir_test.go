package namenode_test

import (
	"errors"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

// TestMetaDirVanishes: a NameNode whose meta-dir is gone says so at once, is not
// ready, and takes part in nothing any more.
func TestMetaDirVanishes(t *testing.T) {
	for name, harm := range map[string]func(dir string) error{
		"all of it":    os.RemoveAll,
		"the identity": func(dir string) error { return os.Remove(filepath.Join(dir, "identity.json")) },
		"the Raft log": func(dir string) error { return os.Rename(filepath.Join(dir, "raft"), filepath.Join(dir, "away")) },
		"replaced by copy": func(dir string) error {
			return errors.Join(os.Rename(dir, dir+"-away"), os.CopyFS(dir, os.DirFS(dir+"-away")))
		},
	} {
		t.Run(name, func(t *testing.T) {
			virtual.Parallel(t, func(t *testing.T) {
				config := testConfig(t, "nn1")
				config.MetaDir = filepath.Join(config.MetaDir, "meta")
				n := lead(t, config)
				n.must(http.MethodPost, "/mkdir", `{"path":"/a"}`, nil)
				if status, failure := n.call(http.MethodGet, "/ready", nil, nil); status != http.StatusOK {
					t.Fatalf("%d %+v before", status, failure)
				}
				if err := harm(config.MetaDir); err != nil {
					t.Fatal(err)
				}
				if err := n.mustFail(config.MetaDir, "would be lost"); strings.Contains(err.Error(), "empty") {
					t.Errorf("it ends with %v", err)
				}
				if response, body := n.raw(http.MethodGet, "/ready", nil); response.StatusCode != http.StatusServiceUnavailable || !strings.Contains(string(body), "would be lost") {
					t.Errorf("ready: %d %s", response.StatusCode, body)
				}
				if status, _ := n.call(http.MethodPost, "/mkdir", `{"path":"/b"}`, nil); status < 500 {
					t.Errorf("a change is answered %d", status)
				}
			})
		})
	}
}
