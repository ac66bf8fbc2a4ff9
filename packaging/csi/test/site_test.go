//go:build linux

package test

import (
	"context"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/container-storage-interface/spec/lib/go/csi"
	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/test/testbed/faults"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

const (
	timeout = 5 * time.Minute
	mib     = 1 << 20
)

// cluster is the servers, and the directories that all scenarios share.
type cluster struct {
	bed       *faults.Bed // only one scenario at a time may touch its servers
	admin     *client.Client
	nameNodes []string
	kubelets  string // a shared mount, which holds the directories of all nodes
	volume    string // where a pod has its volume
}

func newCluster(t *testing.T, servers int) *cluster {
	if !*isolated {
		t.Skip("the driver is tested as root, with 'make suite NAME=csi'")
	}
	if _, err := os.Stat("/dev/fuse"); err != nil {
		t.Skipf("this machine has no FUSE: %v", err)
	}
	bed := faults.New(t, faults.Options{Servers: make([]faults.Server, servers)})
	c := &cluster{bed: bed, admin: bed.Client()}
	for _, id := range bed.Servers() {
		c.nameNodes = append(c.nameNodes, bed.URL(id))
	}
	bed.WaitUntil("all servers vote", func() bool {
		group, err := admin.New(c.admin).Leader(t.Context())
		return err == nil && len(group.Members) == servers && !slices.ContainsFunc(group.Members, func(m admin.Member) bool { return m.Role == admin.RoleNonvoter })
	})
	dir, err := os.MkdirTemp("", "csi") // short, for sockets
	check(t, err)
	check(t, syscall.Mount("tmpfs", dir, "tmpfs", 0, "mode=755"))
	t.Cleanup(func() {
		check(t, syscall.Unmount(dir, syscall.MNT_DETACH))
		check(t, os.Remove(dir))
	})
	c.kubelets, c.volume = dir+"/k", dir+"/volume"
	check(t, os.Mkdir(c.kubelets, 0o755))
	check(t, os.Mkdir(c.volume, 0o755))
	check(t, syscall.Mount("tmpfs", c.kubelets, "tmpfs", 0, "mode=755"))
	check(t, syscall.Mount("", c.kubelets, "", syscall.MS_SHARED, ""))
	return c
}

// site is one installation of the driver, with a root and keys of its own.
type site struct {
	*cluster
	csi.ControllerClient
	t          *testing.T
	ctx        context.Context
	name, root string
	dir        string
	key        string // of the controller
	controller *daemon
}

func (c *cluster) newSite(t *testing.T, name string) *site {
	ctx, cancel := context.WithTimeout(t.Context(), 3*timeout)
	t.Cleanup(cancel)
	s := &site{cluster: c, t: t, ctx: ctx, name: name, root: "/k8s-" + name, dir: filepath.Join(c.kubelets, name)}
	check(t, os.Mkdir(s.dir, 0o755))
	s.key = s.newKey("controller", "own:"+s.root, "all-users")
	s.newKey("node", "write:"+s.root+"/volumes", "metrics", "all-users")
	s.controller = s.startController("controller", "controller", timeout)
	s.ControllerClient = csi.NewControllerClient(s.controller.conn)
	return s
}

// newKey stores a key as Kubernetes does a Secret: behind a symbolic link.
func (s *site) newKey(role string, grants ...string) string {
	change, err := admin.New(s.admin).AddKey(s.ctx, admin.Key{ID: s.name + "-" + role, Grants: grants})
	check(s.t, err)
	check(s.t, os.WriteFile(s.dir+"/.."+role, []byte(change.Key+"\n"), 0o400))
	check(s.t, os.Symlink(".."+role, s.dir+"/"+role+".key"))
	return change.Key
}

func (s *site) startController(name, key string, timeout time.Duration) *daemon {
	socket := s.dir + "/" + name + ".sock"
	d := s.startDaemon(name, key, socket, "controller", "--endpoint", "unix://"+socket, "--root", s.root, "--timeout", timeout.String())
	d.dial()
	return d
}

// daemon is a role of dfs-csi in a mount namespace of its own, with bidirectional propagation.
type daemon struct {
	site             *site
	args             []string
	key, socket, log string
	command          *exec.Cmd
	conn             *grpc.ClientConn
}

func (s *site) startDaemon(name, key, socket string, args ...string) *daemon {
	d := &daemon{site: s, args: args, key: key, socket: socket, log: s.bed.Path(s.name + "-" + name + ".log")}
	s.t.Cleanup(func() {
		d.kill()
		if s.t.Failed() {
			text, _ := os.ReadFile(d.log) // it only helps
			s.t.Logf("the end of %s:\n%s", d.log, text[max(0, len(text)-3000):])
		}
	})
	d.start()
	return d
}

// driver has no more of an environment than the image gives it.
func (s *site) driver(key string, args ...string) *exec.Cmd {
	command := exec.Command(*driverFlag, args...)
	command.Env = []string{"DFS_NAMENODES=" + strings.Join(s.nameNodes, ","), "DFS_KEY_FILE=" + s.dir + "/" + key + ".key", "TMPDIR=/nonexistent", "AWS_EC2_METADATA_DISABLED=true"}
	command.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWNS, Pdeathsig: syscall.SIGKILL}
	return command
}

func (d *daemon) start() {
	s := d.site
	log, err := os.OpenFile(d.log, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	check(s.t, err)
	defer log.Close()
	d.command = s.driver(d.key, d.args...)
	d.command.Stderr = log
	check(s.t, d.command.Start())
	virtual.Eventually(s.t, d.args[0]+" listens", func() bool { return listens(d.socket) })
}

func listens(socket string) bool {
	conn, err := net.Dial("unix", socket)
	return err == nil && conn.Close() == nil
}

func (d *daemon) dial() {
	var err error
	soon := backoff.Config{BaseDelay: 50 * time.Millisecond, Multiplier: 1, MaxDelay: 50 * time.Millisecond}
	d.conn, err = grpc.NewClient("unix://"+d.socket, grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithDefaultCallOptions(grpc.WaitForReady(true)), grpc.WithConnectParams(grpc.ConnectParams{Backoff: soon, MinConnectTimeout: timeout}))
	check(d.site.t, err)
	d.site.t.Cleanup(func() { check(d.site.t, d.conn.Close()) })
}

func (d *daemon) kill() {
	if d.command != nil && d.command.Process != nil {
		_ = d.command.Process.Kill() // it may have ended
		_ = d.command.Wait()         // it says that it was killed
	}
}

// stop expects a clean end after SIGTERM.
func (d *daemon) stop() {
	check(d.site.t, d.command.Process.Signal(syscall.SIGTERM))
	check(d.site.t, d.command.Wait())
}

// restart returns when the connection has noticed the new process.
func (d *daemon) restart() {
	d.kill()
	d.start()
	virtual.Eventually(d.site.t, "the new process responds", func() bool {
		_, err := csi.NewIdentityClient(d.conn).Probe(d.site.ctx, &csi.ProbeRequest{})
		return err == nil
	})
}

func (d *daemon) children() (pids []int) {
	lists, err := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/children", d.command.Process.Pid))
	check(d.site.t, err)
	for _, list := range lists {
		text, _ := os.ReadFile(list) // the thread may have ended
		for field := range strings.FieldsSeq(string(text)) {
			pid, err := strconv.Atoi(field)
			check(d.site.t, err)
			pids = append(pids, pid)
		}
	}
	return pids
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// failure drops the response of a call.
func failure[T any](_ T, err error) error { return err }

// refused expects a code, and a message with some words.
func (s *site) refused(err error, code codes.Code, words string) {
	s.t.Helper()
	if got := status.Convert(err); got.Code() != code || !strings.Contains(got.Message(), words) {
		s.t.Errorf("got %v; want %s with %q", err, code, words)
	}
}

// Access modes, as the kubelet translates those of Kubernetes.
const (
	rwx  = csi.VolumeCapability_AccessMode_MULTI_NODE_MULTI_WRITER
	rox  = csi.VolumeCapability_AccessMode_MULTI_NODE_READER_ONLY
	rwo  = csi.VolumeCapability_AccessMode_SINGLE_NODE_MULTI_WRITER
	rwop = csi.VolumeCapability_AccessMode_SINGLE_NODE_SINGLE_WRITER
)

func capability(mode csi.VolumeCapability_AccessMode_Mode, options ...string) *csi.VolumeCapability {
	return &csi.VolumeCapability{
		AccessMode: &csi.VolumeCapability_AccessMode{Mode: mode},
		AccessType: &csi.VolumeCapability_Mount{Mount: &csi.VolumeCapability_MountVolume{MountFlags: options}},
	}
}

func request(name string, bytes int64, source *csi.VolumeContentSource) *csi.CreateVolumeRequest {
	return &csi.CreateVolumeRequest{
		Name: name, CapacityRange: &csi.CapacityRange{RequiredBytes: bytes}, VolumeContentSource: source,
		VolumeCapabilities: []*csi.VolumeCapability{capability(rwx)},
	}
}

func fromSnapshot(id string) *csi.VolumeContentSource {
	return &csi.VolumeContentSource{Type: &csi.VolumeContentSource_Snapshot{Snapshot: &csi.VolumeContentSource_SnapshotSource{SnapshotId: id}}}
}

func fromVolume(id string) *csi.VolumeContentSource {
	return &csi.VolumeContentSource{Type: &csi.VolumeContentSource_Volume{Volume: &csi.VolumeContentSource_VolumeSource{VolumeId: id}}}
}

func expansion(id string, bytes int64) *csi.ControllerExpandVolumeRequest {
	return &csi.ControllerExpandVolumeRequest{VolumeId: id, CapacityRange: &csi.CapacityRange{RequiredBytes: bytes}}
}

func (s *site) create(name string, bytes int64, source *csi.VolumeContentSource) (id string) {
	s.t.Helper()
	response, err := s.CreateVolume(s.ctx, request(name, bytes, source))
	check(s.t, err)
	return response.Volume.VolumeId
}

func (s *site) delete(id string) {
	s.t.Helper()
	check(s.t, failure(s.DeleteVolume(s.ctx, &csi.DeleteVolumeRequest{VolumeId: id})))
}

func (s *site) snapshot(name, volume string) *csi.Snapshot {
	s.t.Helper()
	response, err := s.CreateSnapshot(s.ctx, &csi.CreateSnapshotRequest{Name: name, SourceVolumeId: volume})
	check(s.t, err)
	return response.Snapshot
}

func (s *site) deleteSnapshot(id string) {
	s.t.Helper()
	check(s.t, failure(s.DeleteSnapshot(s.ctx, &csi.DeleteSnapshotRequest{SnapshotId: id})))
}

func (s *site) data(id string) string { return s.root + "/volumes/" + id + "/data" }

func (s *site) put(name, content string) {
	s.t.Helper()
	check(s.t, failure(s.admin.Upload(s.ctx, name, strings.NewReader(content), client.UploadOptions{})))
}

func (s *site) expectFile(name, want string) {
	s.t.Helper()
	var got strings.Builder
	check(s.t, failure(s.admin.Download(s.ctx, name, &got, client.DownloadOptions{})))
	if got.String() != want {
		s.t.Errorf("%s has %q; want %q", name, got.String(), want)
	}
}

// expectTree compares all that is in the directories of volumes and snapshots below a root.
func (s *site) expectTree(root string, want ...string) {
	s.t.Helper()
	var got []string
	for entry, err := range s.admin.Walk(s.ctx, root, client.WalkOptions{}) {
		if client.CodeOf(err) == client.ErrNotFound {
			break
		}
		check(s.t, err)
		if entry.Name != "volumes/" && entry.Name != "snapshots/" {
			got = append(got, entry.Name)
		}
	}
	if !slices.Equal(got, want) {
		s.t.Errorf("%s holds %q; want %q", root, got, want)
	}
}

func (s *site) trash(below string) (items []client.Trashed) {
	s.t.Helper()
	for item, err := range s.admin.Trash(s.ctx, below, true) {
		check(s.t, err)
		items = append(items, item)
	}
	return items
}
