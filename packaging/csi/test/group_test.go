//go:build linux

package test

import (
	"os"

	"github.com/container-storage-interface/spec/lib/go/csi"
	"google.golang.org/grpc/codes"
)

func withGroup(group string) *csi.VolumeCapability {
	c := capability(rwx)
	c.GetMount().VolumeMountGroup = group
	return c
}

// fsGroup gives a volume to a group while another node deletes its files. The modes are those that the kubelet sets.
func fsGroup(s *site) {
	const asMember = `setpriv --reuid 1000 --regid 1000 --groups 2000 `
	s.put("/s3/group-manuals/page", "page")
	check(s.t, os.Remove(s.dir+"/node.key"))
	s.newKey("wide", "write:"+s.root+"/volumes", "read:/s3/group-manuals", "all-users")
	check(s.t, os.Symlink("wide.key", s.dir+"/node.key"))
	s.create("v", mib, nil)
	a, b := s.newNode("a"), s.newNode("b")
	if !b.capabilities()["node VOLUME_MOUNT_GROUP"] {
		s.t.Error("the kubelet would apply the group itself")
	}
	outside := b.dir + "/outside"
	check(s.t, os.WriteFile(outside, nil, 0o600))
	first, firstTarget := a.mount("v", capability(rwx))
	s.run(firstTarget, `umask 077; mkdir -p dir/sub sessions; touch dir/sub/file dir/setuid; chmod 4500 dir/setuid; mkfifo dir/fifo; ln -s `+outside+` dir/link`)
	busy := s.startPod(firstTarget, `cd sessions; mkdir {1..40}; touch {1..40}/file; echo ready
for ((i = 1; ; i++)); do rm -r $i; mkdir $((i + 40)); touch $((i + 40))/file; if read -t 0; then break; fi; done`)

	s.refused(b.volume("v", withGroup("staff")).stage(), codes.InvalidArgument, "volume_mount_group")
	second := b.volume("v", withGroup("2000"))
	check(s.t, second.stage())
	check(s.t, second.publish("reader", true))
	s.expectOutput(second.target("reader"), `stat -c '%a %g' .`, "777 0")
	check(s.t, second.publish("pod", false))
	busy.succeed()
	target := second.target("pod")
	s.expectOutput(target, `stat -c '%n %a %u %g' . dir dir/sub dir/sub/file dir/setuid dir/fifo dir/link`, `. 2777 0 2000
dir 2770 0 2000
dir/sub 2770 0 2000
dir/sub/file 660 0 2000
dir/setuid 4760 0 2000
dir/fifo 660 0 2000
dir/link 777 0 2000`)
	if info, err := os.Stat(outside); err != nil || info.Mode() != 0o600 {
		s.t.Errorf("a file outside the volume has changed: %v, %v", info, err)
	}

	// With the right root nothing is changed, and yet the group can change what was uploaded since.
	s.run(target, `chmod 600 dir/sub/file`)
	s.put(s.data("v")+"/inbox/upload", "text")
	check(s.t, second.publish("next", false))
	s.expectOutput(target, `stat -c %a dir/sub/file`, "600")
	s.run(target, asMember+`sh -c 'echo more >> inbox/upload && rm inbox/upload'`)
	check(s.t, b.volume("v", capability(rwx)).stage()) // after its restart, the kubelet may begin with another pod
	s.run(target, `chmod g-s .`)
	check(s.t, second.publish("next", false))
	s.expectOutput(target, `stat -c %a dir/sub/file`, "660")
	check(s.t, second.unpublish("next"))
	check(s.t, second.unpublish("reader"))
	second.unmount()
	first.unmount()

	// A pod also starts where the key may change nothing.
	manuals := b.volume("manuals", withGroup("2000"))
	manuals.attributes = map[string]string{"path": "/s3/group-manuals"}
	check(s.t, manuals.stage())
	check(s.t, manuals.publish("pod", false))
	s.expectOutput(manuals.target("pod"), asMember+`cat page`, "page")
	manuals.unmount()
	b.expectClean()
}
