//go:build linux

package test

import (
	"bufio"
	"errors"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"github.com/container-storage-interface/spec/lib/go/csi"
	"github.com/moby/sys/mountinfo"
)

// kubelet is a node, with its plugin and its mounter.
type kubelet struct {
	csi.NodeClient
	site            *site
	dir, state      string
	plugin, mounter *daemon
}

func (s *site) newNode(name string) *kubelet { return s.newNodeWith(name, timeout) }

func (s *site) newNodeWith(name string, timeout time.Duration, mounterFlags ...string) *kubelet {
	k := &kubelet{site: s, dir: s.dir + "/" + name, state: s.bed.Path(s.name + "-" + name)}
	socket, endpoint := k.dir+"/mounter.sock", k.dir+"/csi.sock"
	k.mounter = s.startDaemon(name+"-mounter", "node", socket, append([]string{"mounter", "--listen", socket, "--state-dir", k.state}, mounterFlags...)...)
	k.plugin = s.startDaemon(name+"-plugin", "node", endpoint,
		"node", "--endpoint", "unix://"+endpoint, "--node-id", name, "--mounter", socket, "--root", s.root, "--timeout", timeout.String(), "--apply-fs-group")
	k.plugin.dial()
	k.NodeClient = csi.NewNodeClient(k.plugin.conn)
	return k
}

// attached is a volume as one node uses it.
type attached struct {
	*kubelet
	id, staging string
	capability  *csi.VolumeCapability
	attributes  map[string]string
}

func (k *kubelet) volume(id string, capability *csi.VolumeCapability) *attached {
	a := &attached{kubelet: k, id: id, staging: k.dir + "/staging " + id, capability: capability}
	a.attributes = map[string]string{"storage.kubernetes.io/csiProvisionerIdentity": "1"}
	check(k.site.t, os.MkdirAll(a.staging, 0o750))
	return a
}

// mount stages a volume and publishes it for one pod.
func (k *kubelet) mount(id string, capability *csi.VolumeCapability) (a *attached, target string) {
	k.site.t.Helper()
	a = k.volume(id, capability)
	check(k.site.t, a.stage())
	check(k.site.t, a.publish("pod", false))
	return a, a.target("pod")
}

func (a *attached) target(pod string) string { return a.dir + "/" + pod + "-" + a.id }

func (a *attached) stage() error {
	return failure(a.NodeStageVolume(a.site.ctx, &csi.NodeStageVolumeRequest{
		VolumeId: a.id, StagingTargetPath: a.staging, VolumeCapability: a.capability, VolumeContext: a.attributes,
	}))
}

func (a *attached) publish(pod string, readOnly bool) error {
	return failure(a.NodePublishVolume(a.site.ctx, &csi.NodePublishVolumeRequest{
		VolumeId: a.id, StagingTargetPath: a.staging, TargetPath: a.target(pod), VolumeCapability: a.capability, VolumeContext: a.attributes, Readonly: readOnly,
	}))
}

func (a *attached) unpublish(pod string) error {
	return failure(a.NodeUnpublishVolume(a.site.ctx, &csi.NodeUnpublishVolumeRequest{VolumeId: a.id, TargetPath: a.target(pod)}))
}

func (a *attached) unstage() error {
	return failure(a.NodeUnstageVolume(a.site.ctx, &csi.NodeUnstageVolumeRequest{VolumeId: a.id, StagingTargetPath: a.staging}))
}

func (a *attached) stats() (*csi.NodeGetVolumeStatsResponse, error) {
	return a.NodeGetVolumeStats(a.site.ctx, &csi.NodeGetVolumeStatsRequest{VolumeId: a.id, VolumePath: a.target("pod")})
}

// unmount undoes kubelet.mount. Removing the staging directory fails if anything was written to it.
func (a *attached) unmount() {
	a.site.t.Helper()
	check(a.site.t, a.unpublish("pod"))
	check(a.site.t, a.unstage())
	check(a.site.t, syscall.Rmdir(a.staging))
}

// mountProcess returns that of the only volume.
func (k *kubelet) mountProcess() int {
	k.site.t.Helper()
	children := k.mounter.children()
	if len(children) != 1 {
		k.site.t.Fatalf("the mounter has the children %v; want one", children)
	}
	return children[0]
}

// mountsAt counts the mounts whose paths begin so.
func (s *site) mountsAt(prefix string) int {
	found, err := mountinfo.GetMounts(func(m *mountinfo.Info) (skip, stop bool) { return !strings.HasPrefix(m.Mountpoint, prefix), false })
	check(s.t, err)
	return len(found)
}

// expectClean fails if a mount, a process or a record is left.
func (k *kubelet) expectClean() {
	s := k.site
	s.t.Helper()
	records, err := os.ReadDir(k.state)
	check(s.t, err)
	if mounts, children := s.mountsAt(k.dir+"/"), k.mounter.children(); mounts+len(children)+len(records) > 0 {
		s.t.Errorf("the node still has %d mounts, the processes %v and the records %v", mounts, children, records)
	}
}

// takeSaved returns the lost writes that the node has saved, and deletes them as its operator would.
func (k *kubelet) takeSaved() (saved string) {
	names, err := filepath.Glob(k.state + "/dfs-saved-*")
	check(k.site.t, err)
	for _, name := range names {
		content, err := os.ReadFile(name)
		check(k.site.t, errors.Join(err, os.Remove(name)))
		saved += string(content)
	}
	return saved
}

// container returns a script that runs as under a container runtime: in its own namespaces, in a private
// bind mount of the target, and without any other mount of the kubelet.
func (s *site) container(target, script string) *exec.Cmd {
	const enter = `set -e -o pipefail
mount -n --make-rslave /
mount -nc --bind "$1" "$2"
mount -nc --make-private "$2"
umount -ncl "$3"
cd "$2"
`
	command := exec.CommandContext(s.ctx, "bash", "-c", enter+script, "pod", target, s.volume, s.kubelets)
	command.Env = append(os.Environ(), "LC_ALL=C")
	command.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWNS | syscall.CLONE_NEWPID | syscall.CLONE_NEWIPC, Pdeathsig: syscall.SIGKILL}
	return command
}

func (s *site) try(target, script string) (string, error) {
	said, err := s.container(target, script).CombinedOutput()
	return strings.TrimSpace(string(said)), err
}

func (s *site) run(target, script string) string {
	s.t.Helper()
	said, err := s.try(target, script)
	if err != nil {
		s.t.Fatalf("%s: %v\n%s", script, err, said)
	}
	return said
}

func (s *site) expectOutput(target, script, want string) {
	s.t.Helper()
	if got := s.run(target, script); got != want {
		s.t.Errorf("%s prints %q; want %q", script, got, want)
	}
}

func (s *site) expectFailure(target, script, words string) {
	s.t.Helper()
	if said, err := s.try(target, script); err == nil || !strings.Contains(said, words) {
		s.t.Errorf("%s: %v, %q; want a failure with %q", script, err, said, words)
	}
}

// pod is a container that goes on while the test does something else.
type pod struct {
	site    *site
	command *exec.Cmd
	input   io.WriteCloser
	output  *bufio.Reader
}

// startPod returns when the script has printed "ready". It can then wait with read.
func (s *site) startPod(target, script string) *pod {
	s.t.Helper()
	p := &pod{site: s, command: s.container(target, script)}
	output, err := p.command.StdoutPipe()
	check(s.t, err)
	p.output, p.command.Stderr = bufio.NewReader(output), p.command.Stdout
	p.input, err = p.command.StdinPipe()
	check(s.t, err)
	check(s.t, p.command.Start())
	s.t.Cleanup(func() {
		_ = p.command.Process.Kill() // it may have ended
		_ = p.command.Wait()
	})
	if line, _ := p.output.ReadString('\n'); line != "ready\n" {
		rest, err := p.finish()
		s.t.Fatalf("%s: %v\n%s%s", script, err, line, rest)
	}
	return p
}

// finish lets the script go on, and returns the rest of its output.
func (p *pod) finish() (string, error) {
	_, _ = io.WriteString(p.input, "\n") // it may have ended
	said, err := io.ReadAll(p.output)
	check(p.site.t, err)
	return strings.TrimSpace(string(said)), p.command.Wait()
}

func (p *pod) succeed() string {
	p.site.t.Helper()
	said, err := p.finish()
	if err != nil {
		p.site.t.Fatalf("the pod has failed: %v\n%s", err, said)
	}
	return said
}
