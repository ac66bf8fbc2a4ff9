package compat

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

// backupsFile has namespace backups. Each is named after the release whose dataFile it was taken of,
// like 0.5.0.dfsbackup or 0.11.0_compressed.dfsbackup.
const backupsFile = "backups.tar.gz"

// earlierBackups has the samples that a release backs up besides its own. These have levels 1, 5 and 8.
var earlierBackups = map[string][]string{"0.11.0": {"0.1.0", "0.5.0", "0.7.0"}}

// writeBackups returns backups that the binary takes of recorded clusters, each at its own level.
func writeBackups(t *testing.T, version string) []byte {
	dir := t.TempDir()
	for _, source := range append([]string{version}, earlierBackups[version]...) {
		// A DataNode that ran now would make the recorded one look like an outdated copy.
		c := startNameNode(t, unpack(t, sample(source, dataFile)), unchanging...)
		c.waitFor("", "ls", "/")
		c.wantLevel(levelOf(t, source))
		c.dfs("admin", "backup", filepath.Join(dir, source+".dfsbackup"))
		if levelOf(t, source) >= dfs.MendingLevel {
			c.dfs("admin", "backup", "--compress", filepath.Join(dir, source+"_compressed.dfsbackup"))
		}
		c.kill()
	}
	return pack(t, dir)
}

// TestBackups restores each backup beside the DataNode of its cluster, which has lost its NameNode.
func TestBackups(t *testing.T) {
	forEachRelease(t, backupsFile, func(t *testing.T, _, file string) {
		backups, err := filepath.Glob(filepath.Join(unpack(t, file), "*.dfsbackup"))
		if err != nil || len(backups) == 0 {
			t.Fatalf("%s has no backups: %v", file, err)
		}
		for _, backup := range backups {
			name := strings.TrimSuffix(filepath.Base(backup), ".dfsbackup")
			t.Run(name, func(t *testing.T) {
				t.Parallel()
				source := strings.TrimSuffix(name, "_compressed")
				level, dir := levelOf(t, source), unpack(t, sample(source, dataFile))
				if err := os.RemoveAll(filepath.Join(dir, "meta")); err != nil {
					t.Fatal(err)
				}
				offline := cluster{t: t, dir: dir, env: []string{"HOME=" + t.TempDir()}}
				offline.dfs("namenode", "restore", "-id", "nn1", "-meta-dir", "meta", backup)
				c := start(t, dir, unchanging...)
				c.check(level, levelAtStart(level))
				if level >= dfs.NamespaceLevel {
					c.restoreTrash()
				}
			})
		}
	})
}
