package compat

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/dfs-go/dfs-go/fsm"
)

// encryptedFile has an ext4 image with the encrypted directory of a server, and the master key,
// which was made for it alone.
const encryptedFile = "encrypted.tar.gz"

// clusterSettings are stored by the cluster in that image.
var clusterSettings = map[string]string{"backup-keep": "7", "s3-region": "eu-2", "balance": "false"}

// mountImage mounts dir/disk.img at dir/disk. Its next mount is as after a reboot: without keys.
func mountImage(t *testing.T, dir string) (unmount func()) {
	if _, err := os.Stat("/sys/fs/ext4/features/encryption"); err != nil || os.Getuid() != 0 {
		t.Skip("an encrypted directory needs root, and an ext4 that can encrypt")
	}
	point := filepath.Join(dir, "disk")
	if err := os.MkdirAll(point, 0o700); err != nil {
		t.Fatal(err)
	}
	output(t, exec.Command("mount", "-o", "loop,noinit_itable", point+".img", point))
	// A mount namespace that another test has made meanwhile keeps the image mounted, and unlocked. So
	// a copy takes its place.
	const script = `sync --file-system "$0"; umount "$0"; cp --sparse=always "$0.img" "$0.copy"; mv "$0.copy" "$0.img"`
	unmount = sync.OnceFunc(func() { output(t, exec.Command("sh", "-ec", script, point)) })
	t.Cleanup(unmount)
	return unmount
}

func startEncrypted(t *testing.T, dir string, flags ...string) *cluster {
	return startServer(t, dir, "disk/server", append(flags, "--master-key", "master.key")...)
}

// writeEncrypted runs an encrypted server of the binary, and returns its disk and its master key.
func writeEncrypted(t *testing.T, version string) []byte {
	dir := t.TempDir()
	output(t, exec.Command("mkfs.ext4", "-q", "-b", "4096", "-O", "encrypt,^has_journal", filepath.Join(dir, "disk.img"), "400M"))
	unmount := mountImage(t, dir)
	offline := cluster{t: t, dir: dir, env: []string{"HOME=" + t.TempDir()}}
	offline.dfs("encryption", "keygen", "master.key")
	c := startEncrypted(t, dir, "--init", "--id", "server", "--advertise", "127.0.0.1")
	c.waitFor("", "admin", "upgrade", "finalize")
	c.waitFor("data", "ls", "/s3")
	for key, value := range clusterSettings {
		c.dfs("admin", "config", "set", key, value)
	}
	c.writeHalves(levelOf(t, version))
	c.kill()
	unmount()
	output(t, exec.Command("fallocate", "--dig-holes", filepath.Join(dir, "disk.img")))
	return pack(t, dir)
}

// TestEncryptedServer starts the encrypted server that each release wrote, and again after a
// reboot, and after finalizing the upgrade and another reboot.
func TestEncryptedServer(t *testing.T) {
	forEachRelease(t, encryptedFile, func(t *testing.T, version, file string) {
		level, dir := levelOf(t, version), unpack(t, file)
		mountLocked := func() (unmount func()) {
			unmount = mountImage(t, dir)
			if _, err := os.Stat(filepath.Join(dir, "disk/server/secret")); err == nil {
				t.Fatal("the directory can be read without the master key")
			}
			return unmount
		}
		unmount := mountLocked()
		c := startEncrypted(t, dir)
		reboot := func() {
			c.kill()
			unmount()
			unmount = mountLocked()
			c.restart()
		}
		c.checkEncrypted(level, levelAtStart(level))

		reboot()
		c.checkEncrypted(level, levelAtStart(level))
		c.dfs("admin", "upgrade", "finalize")

		reboot()
		c.checkEncrypted(level, fsm.MaxLevel)
	})
}

func (c *cluster) checkEncrypted(written, now uint64) {
	c.check(written, now)
	for key, value := range clusterSettings {
		if got := strings.TrimSpace(c.dfs("admin", "config", "get", key)); got != value {
			c.t.Errorf("at level %d, %s is %s; want %s", now, key, got, value)
		}
	}
	c.waitFor("Encryption at rest is required.", "admin", "encryption", "status")
}
