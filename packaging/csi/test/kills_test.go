//go:build linux

package test

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

const notConnected = "Transport endpoint is not connected"

// nodePluginKilled: a pod that writes and verifies notices nothing.
func nodePluginKilled(s *site) {
	if _, err := exec.LookPath("fio"); err != nil {
		s.t.Skip("fio is not installed")
	}
	s.create("v", 64*mib, nil)
	k := s.newNode("n")
	v, target := k.mount("v", capability(rwx))
	mount := k.mountProcess()
	p := s.startPod(target, `echo ready; round=0
until read -t 0; do
	fio --name=f --size=2m --bs=16k --rw=randwrite --fsync=32 --rate_iops=200 --randseed=$((++round)) --verify=crc32c --verify_fatal=1 --verify_state_save=0 --minimal
	mkdir round-$round
done`)
	rounds := func() int {
		usage, err := s.admin.Usage(s.ctx, s.data("v"))
		check(s.t, err)
		return int(usage.Directories)
	}
	goesOn := func() {
		before := rounds()
		virtual.Eventually(s.t, "fio verifies again", func() bool { return rounds() > before })
	}
	goesOn()
	k.plugin.kill()
	s.controller.kill()
	goesOn()
	for range 2 {
		k.plugin.restart()
		check(s.t, v.stage()) // as a kubelet may
		check(s.t, v.publish("pod", false))
		goesOn()
	}
	p.succeed()
	if now := k.mountProcess(); now != mount {
		s.t.Errorf("the mount was process %d, and is %d", mount, now)
	}
	v.unmount()
	k.expectClean()
}

// awaitRepair starts containers until one can read the file.
func (s *site) awaitRepair(target, file string) {
	s.t.Helper()
	virtual.Eventually(s.t, "a new container reads "+file, func() bool {
		said, err := s.try(target, "cat "+file)
		if strings.Contains(said, "No such file") {
			s.t.Fatalf("a container has seen the bare directory: %s", said)
		}
		return err == nil
	})
}

// mounterKilled: synced data survives, new containers work, and none ever gets the bare directory.
func mounterKilled(s *site) {
	s.create("v", 8*mib, nil)
	k := s.newNode("n")
	v, target := k.mount("v", capability(rwx, "commit-interval=0s"))
	check(s.t, v.publish("reader", true))
	check(s.t, v.publish("leaving", false))
	sum := s.run(target, `head -c 3M /dev/urandom > closed; sha256sum < closed`)
	s.startPod(target, `exec perl -MIO::Handle -e '$| = 1; open(F, ">", "synced") && syswrite(F, "still open") && F->sync or die $!; print "ready\n"; <STDIN>'`)
	old := s.startPod(target, `echo ready; read; echo more > late`)

	k.mounter.kill()
	virtual.Eventually(s.t, "the mount is dead", func() bool { return failure(v.stats()) != nil })
	s.refused(failure(v.stats()), codes.Unavailable, "died")
	s.refused(v.publish("new", false), codes.Unavailable, "died")
	s.refused(v.stage(), codes.Unavailable, "mounter")
	s.expectFailure(target, `touch file`, notConnected)
	check(s.t, v.unpublish("leaving"))
	k.plugin.kill() // the mounter needs nobody
	k.mounter.start()
	s.awaitRepair(target, "synced")
	if said, err := old.finish(); err == nil || !strings.Contains(said, notConnected) {
		s.t.Errorf("the old container: %v, %q", err, said)
	}

	for range 2 {
		s.awaitRepair(v.target("reader"), "synced")
		check(s.t, syscall.Kill(k.mountProcess(), syscall.SIGKILL))
		s.awaitRepair(target, "synced")
	}
	s.awaitRepair(v.target("reader"), "synced")
	s.expectOutput(target, `touch file; sha256sum < closed`, sum)
	s.expectOutput(target, `cat synced`, "still open")
	s.expectFailure(v.target("reader"), `touch file`, "Read-only file system")
	if layers, left := s.mountsAt(target), s.mountsAt(v.target("leaving")); layers != 2 || left != 0 {
		s.t.Errorf("a target has %d mounts, and one that was unpublished %d", layers, left)
	}
	k.plugin.restart()
	check(s.t, v.publish("pod", false))

	s.delete("v") // so the next death is final
	check(s.t, syscall.Kill(k.mountProcess(), syscall.SIGKILL))
	virtual.Eventually(s.t, "the mounter has tried again", func() bool { return s.mountsAt(v.staging) == 0 })
	s.expectFailure(target, `touch file`, notConnected)
	check(s.t, v.unpublish("reader"))
	v.unmount()
	k.expectClean()
}

// mounterRestarts: at its timeout a mounter that stops commits what is open, and after a reboot nothing is mounted unasked.
func mounterRestarts(s *site) {
	s.create("v", mib, nil)
	k := s.newNodeWith("n", timeout, "--stop-timeout=1s")
	v, target := k.mount("v", capability(rwx, "commit-interval=0s"))
	s.startPod(target, holding("open", "unsynced"))
	s.expectFile(s.data("v")+"/open", "")
	k.mounter.stop()
	s.expectFile(s.data("v")+"/open", "unsynced")
	s.expectFailure(target, `touch file`, notConnected)
	s.refused(v.publish("new", false), codes.FailedPrecondition, "not mounted")
	k.mounter.start()
	s.awaitRepair(target, "open")

	check(s.t, v.unpublish("pod"))
	k.mounter.stop()
	records, err := filepath.Glob(k.state + "/*/mount.json")
	if err != nil || len(records) != 1 {
		s.t.Fatalf("the records are %q: %v", records, err)
	}
	record, err := os.ReadFile(records[0])
	check(s.t, err)
	check(s.t, os.WriteFile(records[0], []byte(strings.Replace(string(record), `"boot":"`, `"boot":"before `, 1)), 0o600))
	k.mounter.start()
	k.expectClean()
	check(s.t, v.unstage())
}

// mounterOutlastsPods stops the mounter as the kubelet does, and then as systemd does, which also signals the mount
// and unmounts the target. A pod saves its state long after that, and the mounter ends with the pod.
func mounterOutlastsPods(s *site) {
	for _, stopper := range []string{"kubelet", "systemd"} {
		s.create(stopper, mib, nil)
		k := s.newNodeWith(stopper, timeout, "--stop-timeout=1h")
		v, target := k.mount(stopper, capability(rwo))
		p := s.startPod(target, `echo ready; read; sleep 12; echo saved > state`) // longer than a mount gets to exit after unstaging
		if stopper == "systemd" {
			check(s.t, syscall.Kill(k.mountProcess(), syscall.SIGTERM))
			virtual.Eventually(s.t, "the mount has left its staging path", func() bool { return s.mountsAt(v.staging) == 0 })
			check(s.t, syscall.Unmount(target, syscall.MNT_DETACH))
		}
		check(s.t, k.mounter.command.Process.Signal(syscall.SIGTERM))
		virtual.Eventually(s.t, "the mounter is stopping", func() bool { return !listens(k.mounter.socket) })
		p.succeed()
		check(s.t, v.unpublish("pod"))
		check(s.t, k.mounter.command.Wait())
		s.expectFile(s.data(stopper)+"/state", "saved\n")
		s.expectLocks(stopper, 0)
	}
}

// takeover freezes an exclusive mount until another node has the volume. Thawed, it changes nothing.
func takeover(s *site) {
	s.create("v", mib, nil)
	a, b := s.newNode("a"), s.newNode("b")
	old, oldTarget := a.mount("v", capability(rwo, "commit-interval=0s"))
	check(s.t, old.publish("neighbor", false))
	check(s.t, old.unpublish("neighbor"))
	p := s.startPod(oldTarget, holding("file", "from the old node"))
	successor := b.volume("v", capability(rwop))
	host, err := os.Hostname()
	check(s.t, err)
	s.refused(successor.stage(), codes.FailedPrecondition, host+":"+old.staging)
	b.expectClean()
	s.snapshot("snap", "v") // the controller's locks do not meet that of the mount

	frozen := a.mountProcess()
	s.bed.PauseProcess(frozen)
	s.refused(failure(old.stats()), codes.Unavailable, "not responded")
	virtual.Eventually(s.t, "the other node takes over", func() bool {
		err := successor.stage()
		if status.Code(err) != codes.FailedPrecondition {
			check(s.t, err)
		}
		return err == nil
	})
	check(s.t, successor.publish("pod", false))
	s.refused(successor.publish("neighbor", false), codes.FailedPrecondition, "one target")
	s.run(successor.target("pod"), `printf new > file`)

	s.bed.ContinueProcess(frozen)
	if said := p.succeed(); !strings.HasPrefix(said, "ended with") {
		s.t.Errorf("the old pod says %q", said)
	}
	s.expectFailure(oldTarget, `mkdir dir`, "")
	check(s.t, old.unpublish("pod"))
	if err := old.unstage(); err != nil { // it tells of the lost write, unless the mounter has ended the mount
		check(s.t, old.unstage())
	}
	if saved := a.takeSaved(); saved != "" && saved != "from the old node" { // likewise
		s.t.Errorf("the old node has saved %q", saved)
	}
	a.expectClean()
	s.expectFile(s.data("v")+"/file", "new")
	s.expectTree(s.data("v"), "file")

	successor.unmount() // hands over at once
	check(s.t, old.stage())
}

func (s *site) expectLocks(volume string, count int) []client.HeldLock {
	s.t.Helper()
	locks, err := s.admin.Locks(s.ctx, s.data(volume))
	if err != nil || len(locks) != count {
		s.t.Fatalf("the locks are %v: %v; want %d", locks, err, count)
	}
	return locks
}

// fencedMountStaysFenced: a node whose lease was released takes the volume back only for a new pod, when the old
// ones have gone. The kubelet may or may not unstage it in between.
func fencedMountStaysFenced(s *site) {
	s.create("v", mib, nil)
	k, other := s.newNode("n"), s.newNode("other")
	v, target := k.mount("v", capability(rwo))
	s.run(target, `touch before`)
	for _, between := range []func(){
		func() {},
		func() { k.mounter.kill(); k.mounter.start() },
		func() { check(s.t, v.unstage()); check(s.t, v.stage()) },
		func() {
			far, _ := other.mount("v", capability(rwo))
			s.refused(v.publish("pod", false), codes.FailedPrecondition, far.staging)
			far.unmount()
		},
	} {
		check(s.t, s.admin.Release(s.ctx, s.expectLocks("v", 1)[0].Token))
		virtual.Eventually(s.t, "the node knows that it is fenced", func() bool { return status.Code(v.stage()) == codes.FailedPrecondition })
		s.expectFailure(target, `mkdir after`, "")
		check(s.t, os.MkdirAll(v.staging, 0o750)) // as a kubelet that has restarted does before it stages
		s.refused(v.publish("early", false), codes.FailedPrecondition, "delete its pods")
		s.expectLocks("v", 0)
		check(s.t, v.unpublish("pod"))
		between()
		check(s.t, v.publish("pod", false))
		s.run(target, `test -e before && mkdir after && rmdir after`)
	}
	check(s.t, syscall.Kill(k.mountProcess(), syscall.SIGKILL)) // the new mount is supervised
	s.awaitRepair(target, "before")
	v.unmount()
	k.expectClean()
}

// restoredNamespace fences a mount that is not exclusive. It too comes back for a new pod.
func restoredNamespace(s *site) {
	run := func(args ...string) {
		if said, err := s.bed.Command(args...).CombinedOutput(); err != nil {
			s.t.Fatalf("%v: %v: %s", args, err, said)
		}
	}
	s.create("v", mib, nil)
	k := s.newNode("n")
	v, target := k.mount("v", capability(rwx))
	s.run(target, `echo saved > file`)
	server, backup := s.bed.Servers()[0], s.bed.Path("namespace.dfsbackup")
	run("admin", "backup", backup)
	s.run(target, `echo lost >> file`)
	s.bed.Kill(server)
	check(s.t, os.RemoveAll(s.bed.MetaDir(server)))
	run("namenode", "restore", "-id", server, "-meta-dir", s.bed.MetaDir(server), backup)
	s.bed.Start(server)
	s.bed.WaitReady()

	s.expectFailure(target, `mkdir dir`, "")
	virtual.Eventually(s.t, "the fenced mount leaves the staging path", func() bool { return s.mountsAt(v.staging) == 0 })
	s.refused(v.publish("early", false), codes.FailedPrecondition, "delete its pods")
	check(s.t, v.unpublish("pod"))
	check(s.t, v.publish("pod", false))
	s.expectOutput(target, `cat file`, "saved")
	v.unmount()
	k.expectClean()
}

// idleLease: a volume that the kubelet never unstages does not keep other nodes out. One with a pod does.
func idleLease(s *site) {
	s.create("used", mib, nil)
	s.create("v", mib, nil)
	a, b := s.newNode("a"), s.newNode("b")
	used, usedTarget := a.mount("used", capability(rwo))
	p := s.startPod(usedTarget, `echo ready; read; touch file`)
	v, target := a.mount("v", capability(rwo))
	s.run(target, `echo first > file`)
	check(s.t, v.unpublish("pod"))
	for s.mountsAt(v.staging) > 0 {
		check(s.t, s.ctx.Err())
		time.Sleep(time.Second)
	}
	far := b.volume("v", capability(rwo))
	virtual.Eventually(s.t, "the other node gets the volume", func() bool { return far.stage() == nil })
	check(s.t, far.publish("pod", false))
	s.run(far.target("pod"), `echo second >> file`)
	s.refused(v.publish("pod", false), codes.FailedPrecondition, far.staging)
	far.unmount()
	check(s.t, v.publish("pod", false))
	s.expectOutput(target, `cat file`, "first\nsecond")
	v.unmount()

	s.expectLocks("used", 1)
	p.succeed()
	used.unmount()
	a.expectClean()
}
