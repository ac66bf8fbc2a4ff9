//go:build linux

package peers

import (
	"context"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/test/testbed/faults"
	"github.com/dfs-go/dfs-go/test/testbed/gateways"
)

const (
	peerS3 = "127.0.0.1:9100"
	// Garage takes no other form of credentials.
	peerKey    = "GK0123456789abcdef01234567"
	peerSecret = "0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef"

	minio = "MINIO_ROOT_USER=" + peerKey + " MINIO_ROOT_PASSWORD=" + peerSecret + " MINIO_CI_CD=1 MINIO_UPDATE=off MINIO_BROWSER=off HOME=$PWD minio server"
)

// peer is the directory and the processes of another system.
type peer struct {
	b    testing.TB
	dir  string
	pids []int
}

// Store is an object store with the bucket "box".
type Store struct {
	*gateways.S3
	peer *peer
}

// PIDs returns all its processes.
func (s *Store) PIDs() []int { return s.peer.pids }

func check(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func newPeer(b testing.TB, programs ...string) *peer {
	for _, program := range programs {
		if _, err := exec.LookPath(program); err != nil {
			b.Skipf("%s is not installed", program)
		}
	}
	interfaces, err := net.Interfaces()
	check(b, err)
	isOutside := func(i net.Interface) bool {
		return i.Flags&(net.FlagUp|net.FlagLoopback) == net.FlagUp && !strings.HasPrefix(i.Name, "dfsb") // a bed's
	}
	if slices.ContainsFunc(interfaces, isOutside) {
		b.Skip("other systems run only in a network namespace of their own, which needs root")
	}
	return &peer{b: b, dir: b.TempDir()}
}

func (p *peer) write(name string, lines ...string) {
	name = filepath.Join(p.dir, name)
	check(p.b, os.MkdirAll(filepath.Dir(name), 0o755))
	check(p.b, os.WriteFile(name, []byte(strings.Join(lines, "\n")), 0o600))
}

// command prepares a command line, which may begin with variables.
func (p *peer) command(format string, args ...any) *exec.Cmd {
	cmd := exec.CommandContext(p.b.Context(), "sh", "-c", "exec >>log 2>&1 env "+fmt.Sprintf(format, args...))
	cmd.Dir, cmd.SysProcAttr = p.dir, &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	return cmd
}

func (p *peer) start(cmd *exec.Cmd) {
	check(p.b, cmd.Start())
	p.pids = append(p.pids, cmd.Process.Pid)
	p.b.Cleanup(func() { _ = cmd.Wait() }) // it is killed
}

func (p *peer) daemon(format string, args ...any) { p.start(p.command(format, args...)) }

// await repeats something until it succeeds, for two minutes at most.
func (p *peer) await(try func(context.Context) error) {
	ctx, cancel := context.WithTimeout(p.b.Context(), 2*time.Minute)
	defer cancel()
	for err := try(ctx); err != nil; err = try(ctx) {
		time.Sleep(200 * time.Millisecond)
		if ctx.Err() != nil {
			log, _ := os.ReadFile(filepath.Join(p.dir, "log")) // it only explains
			p.b.Fatalf("%v\n%s", err, log[max(0, len(log)-2000):])
		}
	}
}

// run repeats a script until it succeeds.
func (p *peer) run(format string, args ...any) {
	p.await(func(ctx context.Context) error {
		cmd := exec.CommandContext(ctx, "bash", "-eo", "pipefail", "-c", fmt.Sprintf(format, args...))
		cmd.Dir = p.dir
		if out, err := cmd.CombinedOutput(); err != nil {
			return fmt.Errorf("%s: %w: %s", cmd.Args, err, out)
		}
		return nil
	})
}

// bucket returns once the bucket "box" takes objects at an address.
func (p *peer) bucket(address string) *Store {
	c := gateways.NewS3("http://"+address, peerKey, peerSecret)
	p.b.Cleanup(c.Close)
	p.await(func(ctx context.Context) error {
		c.Do(ctx, "PUT", "/box", nil) // it may exist
		return c.Do(ctx, "PUT", "/box/0", make([]byte, 1<<20)).OK()
	})
	return &Store{c, p}
}

// MinIO is one process, which codes 2+2 over four directories.
func MinIO(b testing.TB) *Store {
	p := newPeer(b, "minio")
	p.daemon("%s --address %s $PWD/disk{1...4}", minio, peerS3)
	return p.bucket(peerS3)
}

// MinIOOn is one process, which keeps one copy in a directory.
func MinIOOn(b testing.TB, dir string) *Store {
	p := newPeer(b, "minio")
	p.daemon("%s --address %s %s", minio, peerS3, dir)
	return p.bucket(peerS3)
}

// DistributedMinIO runs on the three machines of a bed, and codes 3+3 over two directories of each.
func DistributedMinIO(b testing.TB, bed *faults.Bed) (callers []*gateways.S3) {
	p := newPeer(b, "minio", "curl")
	var disks []string
	for _, id := range bed.Servers() {
		disk := fmt.Sprintf("http://%s:9100%s/%s", bed.Address(id), p.dir, id)
		disks = append(disks, disk+"a", disk+"b")
	}
	for _, id := range bed.Servers() {
		cmd := p.command("%s --address %s:9100 %s", minio, bed.Address(id), strings.Join(disks, " "))
		bed.RunOn(id, cmd)
		p.start(cmd)
	}
	for _, id := range bed.Servers() {
		// This fails until the machine sees the drives of both others.
		p.run("curl -fsS -m 10 --noproxy '*' 'http://%s:9100/minio/health/cluster?maintenance=true'", bed.Address(id))
		callers = append(callers, p.bucket(bed.Address(id)+":9100").S3)
	}
	return callers
}

// SeaweedFS has one master, one filer and three volume servers, and is asked to fsync objects.
func SeaweedFS(b testing.TB) *Store {
	const master = "127.0.0.1:9333"
	p := newPeer(b, "weed", "curl")
	p.daemon("weed master -ip 127.0.0.1 -peers none -mdir . -defaultReplication 002 -volumeSizeLimitMB 1024")
	for i := range 3 {
		p.daemon("weed volume -ip 127.0.0.1 -port %d -mserver %s -max 40 -dir %s", 8081+i, master, b.TempDir())
	}
	p.run("curl -fsS -m 10 http://%s/dir/assign | grep fid", master)
	p.daemon("AWS_ACCESS_KEY_ID=%s AWS_SECRET_ACCESS_KEY=%s weed filer -ip 127.0.0.1 -master %s -defaultStoreDir . -s3 -s3.port 9100", peerKey, peerSecret, master)
	c := p.bucket(peerS3)
	p.run(`weed shell -master %s -filer 127.0.0.1:8888 <<<'fs.configure -locationPrefix /buckets/ -fsync -apply' | grep '"fsync": *true'`, master)
	return c
}

// Garage has three nodes, which fsync data and metadata.
func Garage(b testing.TB) *Store {
	p := newPeer(b, "garage")
	for i := range 3 {
		p.write(fmt.Sprint(i, ".toml"), "replication_factor = 3", "data_fsync = true", "metadata_fsync = true",
			fmt.Sprintf("data_dir = %q\nmetadata_dir = %q\nrpc_secret = %q", b.TempDir(), b.TempDir(), peerSecret),
			fmt.Sprintf("rpc_bind_addr = '127.0.0.1:%d'\nrpc_public_addr = '127.0.0.1:%[1]d'", 3901+i),
			fmt.Sprintf("s3_api = { s3_region = 'us-east-1', api_bind_addr = '127.0.0.1:%d' }", 9100+i))
		p.daemon("RUST_LOG=warn garage -c %d.toml server", i)
		if i > 0 {
			p.run("garage -c 0.toml node connect $(garage -c %d.toml node id -q)", i)
		}
		p.run("garage -c 0.toml layout assign --zone zone%d --capacity 20G $(garage -c %[1]d.toml node id -q | cut -c -16)", i)
	}
	for _, command := range []string{"layout apply --version 1", "key import --yes " + peerKey + " " + peerSecret, "key allow --create-bucket " + peerKey} {
		p.run("garage -c 0.toml %s", command)
	}
	return p.bucket(peerS3)
}

// Ceph has a monitor, one OSD that keeps its objects in memory, and the gateway.
func Ceph(b testing.TB) *Store {
	const fsid = "7d6f3a52-1c0e-4b7a-9f11-2a5c8e4d6b90"
	p := newPeer(b, "ceph-mon", "ceph-osd", "radosgw", "radosgw-admin", "monmaptool", "ceph")
	p.write("ceph.conf", "[global]", "fsid = "+fsid, "mon host = v2:127.0.0.1:3300", "public addr = 127.0.0.1",
		"auth cluster required = none", "auth service required = none", "auth client required = none",
		"ms mon client mode = crc", // the gateway prefers the mode secure, which needs keys
		"run dir = "+p.dir, "admin socket =", "log file = "+p.dir+"/$name.log", "mon cluster log file = /dev/null", "crash dir = "+p.dir,
		"mon data = "+p.dir+"/mon", "mon data avail crit = 0", "osd data = "+p.dir+"/osd", "rgw data = "+p.dir,
		"osd objectstore = memstore", "osd pool default size = 1", "osd pool default pg num = 4", "osd pool default pgp num = 4", "osd crush chooseleaf type = 0",
		"rgw frontends = beast endpoint="+peerS3, "rgw thread pool size = 16", "")
	p.run("monmaptool --clobber --create --addv a '[v2:127.0.0.1:3300]' --fsid %s monmap && ceph-mon -c ceph.conf --mkfs -i a --monmap monmap", fsid)
	p.daemon("ceph-mon -c ceph.conf -f -i a")
	p.run("ceph -c ceph.conf --connect-timeout 10 osd create %s && mkdir -p osd && ceph-osd -c ceph.conf -i 0 --mkfs --osd-uuid %[1]s", fsid)
	p.daemon("ceph-osd -c ceph.conf -f -i 0")
	p.run("radosgw-admin -c ceph.conf user create --uid owner --display-name owner --access-key %s --secret %s", peerKey, peerSecret)
	p.daemon("radosgw -c ceph.conf -f")
	return p.bucket(peerS3)
}

// Nginx serves a directory, and returns its URL.
func Nginx(b testing.TB, root string) string {
	p := newPeer(b, "nginx")
	p.write("nginx.conf", "user root; daemon off; worker_processes auto; events { worker_connections 2048; } pid nginx.pid; error_log stderr warn;",
		"http { access_log off; sendfile on; tcp_nopush on; keepalive_requests 1000000000;",
		"client_body_temp_path tmp; proxy_temp_path tmp; fastcgi_temp_path tmp; uwsgi_temp_path tmp; scgi_temp_path tmp;",
		fmt.Sprintf("server { listen 127.0.0.1:9180; root %q; } }", root))
	cmd := p.command("nginx -p $PWD -c nginx.conf")
	cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGTERM) } // so that its workers end, too
	cmd.SysProcAttr.Pdeathsig = syscall.SIGTERM
	p.start(cmd)
	p.run(": </dev/tcp/127.0.0.1/9180")
	return "http://127.0.0.1:9180"
}

// WebDAV is rclone on a directory: one copy, and no fsync. A file's URL ends in its absolute path.
func WebDAV(b testing.TB, root string) (url string, pids []int) {
	p := newPeer(b, "rclone")
	p.daemon("rclone serve webdav --config /dev/null --addr 127.0.0.1:9181 --baseurl %s %[1]s", root)
	p.run(": </dev/tcp/127.0.0.1/9181")
	return "http://127.0.0.1:9181", p.pids
}

// OpenSSH serves the local files over SFTP, likewise. It returns the arguments with which sftp logs in.
func OpenSSH(b testing.TB) (arguments string, pids []int) {
	p := newPeer(b, "sshd", "ssh-keygen")
	p.run("rm -f host* user*; mkdir -p /run/sshd; ssh-keygen -q -t ed25519 -N '' -f host; ssh-keygen -q -t ed25519 -N '' -f user")
	p.write("sshd.conf", "ListenAddress 127.0.0.1:9182", "HostKey "+p.dir+"/host", "AuthorizedKeysFile "+p.dir+"/user.pub",
		"StrictModes no", "PidFile none", "Subsystem sftp internal-sftp", "")
	p.daemon("$(command -v sshd) -D -e -f sshd.conf") // it wants to be started by its absolute path
	p.run(": </dev/tcp/127.0.0.1/9182")
	return "-i " + p.dir + "/user sftp://root@127.0.0.1:9182", p.pids
}

// Etcd has three members, as durable as by default. It returns their URLs and processes, before they have a leader.
func Etcd(b testing.TB) (urls []string, pids []int) {
	p := newPeer(b, "etcd")
	const members = "e0=http://127.0.0.1:9210,e1=http://127.0.0.1:9211,e2=http://127.0.0.1:9212"
	for i := range 3 {
		urls = append(urls, fmt.Sprint("http://127.0.0.1:920", i))
		p.daemon("etcd --name e%d --data-dir e%[1]d --log-level error --initial-cluster %s --listen-client-urls %s --advertise-client-urls %[3]s "+
			"--listen-peer-urls http://127.0.0.1:921%[1]d --initial-advertise-peer-urls http://127.0.0.1:921%[1]d", i, members, urls[i])
	}
	return urls, p.pids
}
