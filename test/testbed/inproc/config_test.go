package inproc_test

import (
	"archive/tar"
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/health"
	"github.com/dfs-go/dfs-go/internal/clusterconfig"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/namenode"
	"github.com/dfs-go/dfs-go/test/testbed/inproc"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

func setConfig(t *testing.T, c *client.Client, key, value string, overrideFiles bool) {
	t.Helper()
	if _, err := admin.New(c).SetConfig(t.Context(), key, value, overrideFiles); err != nil {
		t.Fatal(err)
	}
}

func settingsDiffer(t *testing.T, c *client.Client) bool {
	status, err := admin.New(c).Status(t.Context())
	return err == nil && status.Has(health.SettingDiffers)
}

// trashKeptFor returns that of the only item, 0 for none.
func trashKeptFor(t *testing.T, c *client.Client) time.Duration {
	t.Helper()
	for item, err := range c.Trash(t.Context(), "/", true) {
		if err != nil {
			t.Fatal(err)
		}
		return item.Expires.Sub(item.Deleted)
	}
	return 0
}

func TestALeaderKeepsWhatAnotherNameNodePromised(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		auditFile := filepath.Join(t.TempDir(), "audit")
		cluster, c := inproc.Run(t, 3, 2, inproc.OnNameNodes(func(config *namenode.Config) {
			config.Set(clusterconfig.TrashExpiry, "2s")
			if config.ID == "nn1" {
				config.Set(clusterconfig.TrashExpiry, "1h")
				inproc.AuditTo(config, auditFile)
			}
		}))
		virtual.Eventually(t, "the status names the difference", func() bool { return settingsDiffer(t, c) })
		setConfig(t, c, "backup-keep", "30", false) // which also stores what the nodes have reported
		inproc.Put(t, c, "/file", []byte("file"))
		if err := c.Delete(t.Context(), "/file", client.DeleteOptions{}); err != nil {
			t.Fatal(err)
		}

		// No NameNode that runs now has heard nn1.
		stopNameNodes(t, cluster)
		if err := errors.Join(cluster.Start(t.Context(), "nn2"), cluster.Start(t.Context(), "nn3")); err != nil {
			t.Fatal(err)
		}
		leader := inproc.LeaderID(t, c)
		time.Sleep(10 * time.Second)
		if kept := trashKeptFor(t, c); kept != time.Hour {
			t.Errorf("the trash is kept for %s", kept)
		}
		virtual.Eventually(t, "the leader keeps an audit log", func() bool {
			lines, _ := os.ReadFile(filepath.Join(cluster.MetaDir(leader), "audit.log")) // it may not exist yet
			return strings.Contains(string(lines), "GET /trash")
		})

		setConfig(t, c, "trash-expiry", "3s", false)
		if kept := trashKeptFor(t, c); kept != time.Hour {
			t.Errorf("the file of nn1 is overridden without being asked to: %s", kept)
		}
		setConfig(t, c, "trash-expiry", "3s", true)
		setConfig(t, c, "audit", "true", false)
		if kept := trashKeptFor(t, c); kept < 10*time.Minute || kept > 11*time.Minute {
			t.Errorf("what was in the trash is kept for %s", kept)
		}
		if settingsDiffer(t, c) {
			t.Error("the finding stays")
		}
	})
}

func TestSettingsApplyWithoutARestart(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		dir := t.TempDir()
		cluster, c := inproc.Run(t, 1, 3, inproc.OnNameNodes(func(config *namenode.Config) { config.BackupDir = dir }))
		operator := admin.New(c)
		for key, value := range map[string]string{"down-after": "2s", "trash-expiry": "30", "rack": "a"} {
			if _, err := operator.SetConfig(t.Context(), key, value, false); !errors.Is(err, client.ErrInvalid) {
				t.Errorf("%s %s: %v", key, value, err)
			}
		}

		setConfig(t, c, "backup-keep", "2", false)
		setConfig(t, c, "backup-interval", "1s", false)
		seen := make(map[string]bool)
		virtual.Eventually(t, "backups are written and removed", func() bool {
			inproc.Put(t, c, "/"+time.Now().Format("150405.000000"), nil)
			names, _ := filepath.Glob(filepath.Join(dir, "*.dfsbackup")) // the pattern is good
			for _, name := range names {
				seen[name] = true
			}
			return len(seen) > 4 && len(names) == 3 // the first one is spared
		})
		setConfig(t, c, "backup-interval", "0", false)
		if status, err := operator.Status(t.Context()); err != nil || !status.Has(health.NoBackups) {
			t.Errorf("backups are not turned off: %v", err)
		}

		setConfig(t, c, "down-after", "1h", false)
		if err := cluster.Crash("dn3"); err != nil {
			t.Fatal(err)
		}
		isDown := func() bool {
			nodes, err := operator.Nodes(t.Context())
			if err != nil {
				t.Fatal(err)
			}
			for _, node := range nodes {
				if node.State == admin.StateDown {
					return true
				}
			}
			return false
		}
		time.Sleep(30 * time.Second)
		if isDown() {
			t.Error("a DataNode is down before its time")
		}
		if _, err := operator.UnsetConfig(t.Context(), "down-after"); err != nil {
			t.Fatal(err)
		}
		virtual.Eventually(t, "it is down by the default", isDown)
	})
}

func TestASlipInASettingCanBeTakenBack(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		dir := t.TempDir()
		cluster, c := inproc.Run(t, 3, 2, inproc.OnNameNodes(func(config *namenode.Config) { config.BackupDir = filepath.Join(dir, string(config.ID)) }))
		remove := func(name string) {
			inproc.Put(t, c, name, nil)
			if err := c.Delete(t.Context(), name, client.DeleteOptions{}); err != nil {
				t.Fatal(err)
			}
		}
		expectTrash := func(when, want string) {
			t.Helper()
			got := ""
			for item, err := range c.Trash(t.Context(), "/", true) {
				if err != nil {
					t.Fatal(err)
				}
				got += item.Path
			}
			if got != want {
				t.Errorf("%s the trash has %q, not %q", when, got, want)
			}
		}
		backups := func() []string {
			names, _ := filepath.Glob(filepath.Join(dir, "*", "*.dfsbackup")) // the pattern is good
			return names
		}
		remove("/old")
		virtual.Eventually(t, "each NameNode has a backup", func() bool { return len(backups()) == 3 })
		old := backups()
		time.Sleep(time.Second)

		setConfig(t, c, "trash-expiry", "1s", false)
		time.Sleep(5 * time.Second)
		setConfig(t, c, "trash-expiry", "1d", false)
		expectTrash("after a slip was taken back,", "/old")

		changed := time.Now()
		setConfig(t, c, "trash-expiry", "1s", false)
		setConfig(t, c, "backup-keep", "1", false)
		setConfig(t, c, "backup-interval", "2m", false)
		time.Sleep(time.Second)
		remove("/new")
		time.Sleep(5 * time.Second)
		expectTrash("after the change", "/old")

		stopNameNodes(t, cluster)
		for _, id := range []dfs.NodeID{"nn1", "nn2", "nn3"} {
			if err := cluster.Start(t.Context(), id); err != nil {
				t.Fatal(err)
			}
		}
		time.Sleep(time.Until(changed.Add(9*time.Minute + 50*time.Second)))
		expectTrash("under another leader", "/old")
		for _, name := range old {
			if !slices.Contains(backups(), name) {
				t.Errorf("%s is deleted", name)
			}
		}
		time.Sleep(15 * time.Second)
		expectTrash("after ten minutes", "")
		time.Sleep(2 * time.Minute)
		if left := backups(); len(left) != 3 {
			t.Errorf("the backups are %s", left)
		}
	})
}

func TestScheduledBackupsHaveTheFormatThatIsSet(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		dir := t.TempDir()
		_, c := inproc.Run(t, 1, 0, inproc.OnNameNodes(func(config *namenode.Config) { config.BackupDir = dir }))
		setConfig(t, c, "backup-interval", "1m", false)
		wantInNewest := func(want string) {
			t.Helper()
			time.Sleep(2 * time.Minute)
			names, _ := filepath.Glob(filepath.Join(dir, "*.dfsbackup")) // the pattern is good
			newest, err := os.ReadFile(slices.Max(names))
			must(t, err)
			archive := tar.NewReader(bytes.NewReader(newest))
			for _, name := range []string{"backup.json", want} {
				if entry, err := archive.Next(); err != nil || entry.Name != name {
					t.Fatalf("the newest backup has %+v, want %s: %v", entry, name, err)
				}
			}
		}
		wantInNewest("files.json.zst")
		setConfig(t, c, "backup-compress", "false", false)
		wantInNewest("files.json")
	})
}
