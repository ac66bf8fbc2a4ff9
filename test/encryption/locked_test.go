//go:build linux

package encryption

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/dfs-go/dfs-go/health"
	"github.com/dfs-go/dfs-go/test/testbed/faults"
)

func TestLockedIsNeitherEmptyNorLost(t *testing.T) {
	s := newSite(t, faults.Options{})
	id := s.found(server(2))
	s.store()
	s.Stop(id)
	s.Remount(id, nil)
	dir, data := s.Dir(id), s.Dirs(id)
	other, fingerprint := s.newKey("other.key")
	rejections := func(locked string, commands map[string][]string) {
		t.Helper()
		before := s.listing(append(data, dir)...)
		for line, says := range commands {
			output := s.refuses(says[0], s.local(strings.Fields(line)...))
			if strings.Contains(output, "drop-data-dir") || len(says) > 1 && !strings.Contains(output, locked) {
				t.Errorf("dfs %s: %s", line, output)
			}
			if after := s.listing(append(data, dir)...); after != before {
				t.Fatalf("dfs %s has changed the disks from\n%s\nto\n%s", line, before, after)
			}
		}
	}
	locked, wrong := []string{"is encrypted and locked", "by name"}, []string{"the key file has " + fingerprint, "by name"}
	start := "server --advertise " + s.Address(id) + " --dir " + dir
	dataNode := "datanode -addr " + s.Address(id) + ":0 -namenode " + s.URL(id) + " -data-dir "
	nameNode := "namenode -addr " + s.Address(id) + ":0 -meta-dir " + s.MetaDir(id)
	rejections(dir, map[string][]string{
		start:                                                 locked,
		start + " --init":                                     locked,
		start + " --master-key " + other:                      wrong,
		start + " --init --master-key " + other:               wrong,
		start + " --master-key /no/such/file":                 {"cannot be read"},
		nameNode:                                              locked,
		nameNode + " -master-key " + other:                    wrong,
		dataNode + dir + "/data":                              locked,
		"namenode recover -dir " + dir:                        locked,
		"namenode restore -id s1 -dir " + dir + " /no/backup": locked,
		"encryption unlock " + dir + " --master-key " + other: wrong,
		"encryption init " + dir + " --master-key " + other:   wrong,
	})

	s.dfs("encryption", "unlock", dir, data[0], "--master-key", s.MasterKey())
	rejections(data[1], map[string][]string{
		start:                                 locked,
		start + " --drop-data-dir " + data[1]: locked,
		dataNode + strings.Join(data, ","):    locked,
	})

	s.start(id)
	s.expectStored()
}

func TestDamagedOrMissingDiskFailsAlone(t *testing.T) {
	s := newSite(t, faults.Options{})
	id := s.found(server(3))
	data := s.Dirs(id)
	s.Stop(id)
	s.must(unix.Setxattr(data[1], attribute, []byte("damaged"), 0))
	s.shell("rm -r %s/../dfs-keys %s/dfs-keys", data[1], s.Dir(id))
	s.refuses("cannot be unlocked again", s.local("server", "--dir", s.Dir(id))) // it can still be copied
	s.Remount(id, nil)
	s.PullDisk(id)
	s.StartServer(id, "--master-key", s.MasterKey())
	status := s.awaitDirectories("the others serve", func(d health.Directory) bool {
		return d.Dir != "" && isFscrypt(d) != slices.Contains(data[1:], d.Dir)
	})
	if !status.Has(health.DiskBroken) || !strings.Contains(s.Log(id), "is missing or damaged") {
		t.Errorf("the findings are %+v", status.Findings)
	}
	if _, err := os.Stat(data[2]); err == nil {
		t.Error("a directory was made where the disk is not mounted")
	}
	s.WaitReady()
	s.store()
}

func TestNothingFallsBackToPlain(t *testing.T) {
	s := newSite(t, faults.Options{}, "debugfs", "tune2fs")
	id := s.NewServer(faults.Server{SystemDisk: disk})
	memory := s.Dir(s.NewServer(faults.Server{SystemDisk: faults.Disk{Kind: faults.Tmpfs, Size: disk.Size}}))
	dir, root := s.Dir(id), filepath.Dir(s.Dir(id))
	refuse := func(dir, says string) {
		t.Helper()
		for _, args := range [][]string{
			{"encryption", "init", dir},
			{"server", "--init", "--advertise", s.Address(id), "--dir", dir},
			{"namenode", "-addr", s.Address(id) + ":0", "-meta-dir", dir},
			{"datanode", "-addr", s.Address(id) + ":0", "-namenode", s.URL(id), "-data-dir", dir},
		} {
			before, _ := os.ReadDir(dir)
			s.refuses(says, s.local(append(args, "--master-key", s.MasterKey())...))
			if after, _ := os.ReadDir(dir); len(after) != len(before) {
				t.Fatalf("%s has left %v", args, after)
			}
		}
	}
	refuse(memory, "LUKS")
	refuse(root, "root of a file system")
	s.shell("mkdir %[1]s/full && touch %[1]s/full/notes", root)
	refuse(root+"/full", "not empty")
	s.Remount(id, func(image string) { s.shell("debugfs -w -R 'feature -encrypt' %s", image) })
	refuse(dir, "tune2fs -O encrypt")
	s.Remount(id, func(image string) { s.shell("tune2fs -O encrypt %s", image) })
	s.dfs("encryption", "init", dir, "--master-key", s.MasterKey())

	// cp -a gives a copy the attribute of the original. Without a second copy of its key, that must be
	// noticed while the original exists.
	s.dfs("encryption", "init", root+"/copy", "--master-key", s.MasterKey())
	s.shell("cp -a %[1]s/. %[2]s/copy && rm -r %[2]s/dfs-keys", dir, root)
	s.refuses("--no-preserve=xattr", s.local("server", "--init", "--advertise", s.Address(id), "--dir", root+"/copy"))
	s.shell("cp -p %s %s/key", s.MasterKey(), dir)
	s.refuses("move the key elsewhere", s.local("server", "--dir", dir, "--master-key", dir+"/key"))
}

func TestSeparateDaemonsNeedNoRoot(t *testing.T) {
	const nobody = 65534
	s := newSite(t, faults.Options{})
	id := s.NewServer(faults.Server{SystemDisk: faults.Disk{Kind: faults.Ext4, Size: 1 << 30}})
	root := filepath.Dir(s.Dir(id))
	s.shell("chmod go+x %[1]s/.. %[1]s/../.. && cp %[2]s %[1]s/dfs && cp -p %[3]s %[1]s/key && chown -R %[4]d %[1]s", root, s.Command().Path, s.MasterKey(), nobody)
	address := s.Address(id)
	url := "http://" + address + ":18000"
	start := func(args ...string) (stop func()) {
		cmd := s.local(args...)
		cmd.Path, cmd.Dir, cmd.Env = root+"/dfs", root, []string{"DFS_MASTER_KEY_FILE=" + root + "/key"}
		cmd.SysProcAttr.Credential = &syscall.Credential{Uid: nobody, Gid: nobody}
		cmd.Stderr = t.Output()
		s.must(cmd.Start())
		stop = func() { _, _ = cmd.Process.Kill(), cmd.Wait() } // it ends by that signal
		t.Cleanup(stop)
		return stop
	}
	for range 2 { // the first start encrypts, and the second unlocks
		stopNameNode := start("namenode", "-addr", address+":18000", "-raft-addr", address+":17000", "-meta-dir", "meta", "-log-level", "warn")
		stopDataNode := start("datanode", "-addr", address+":19000", "-namenode", url, "-data-dir", "data", "-log-level", "warn")
		s.WaitUntil("both directories are encrypted", func() bool {
			output, _ := s.local("admin", "encryption", "status", "--namenodes", url).Output()
			return strings.Count(string(output), health.Fscrypt) == 2 && strings.Contains(string(output), "on the same disk")
		})
		stopDataNode()
		stopNameNode()
		s.Remount(id, nil)
	}
}
