//go:build linux

package faces

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/internal/testbed/gateways"
)

// The other systems of BenchmarkPeers. They use fixed ports, in a network namespace of their own.
const (
	peerS3 = "127.0.0.1:9100"
	// Garage takes no other form of credentials.
	peerKey    = "GK0123456789abcdef01234567"
	peerSecret = "0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef"
	// mooseMaster is added to that namespace, since chunk servers refuse a loopback address.
	mooseMaster = "192.0.2.1"
)

// peer is the directory and the processes of another system, which end with the benchmark.
type peer struct {
	b   testing.TB
	dir string
}

func newPeer(b testing.TB, programs ...string) peer {
	need(b, programs...)
	return peer{b, b.TempDir()}
}

func (p peer) write(name string, lines ...string) {
	name = filepath.Join(p.dir, name)
	check(p.b, os.MkdirAll(filepath.Dir(name), 0o755))
	check(p.b, os.WriteFile(name, []byte(strings.Join(lines, "\n")), 0o600))
}

// daemon starts a command line, which may begin with variables.
func (p peer) daemon(format string, args ...any) {
	cmd := exec.CommandContext(p.b.Context(), "sh", "-c", "exec >>log 2>&1 env "+fmt.Sprintf(format, args...))
	cmd.Dir, cmd.SysProcAttr = p.dir, &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	check(p.b, cmd.Start())
	p.b.Cleanup(func() { _ = cmd.Wait() }) // it is killed
}

// await repeats something until it succeeds, for two minutes at most.
func (p peer) await(try func(context.Context) error) {
	ctx, cancel := context.WithTimeout(p.b.Context(), 2*time.Minute)
	defer cancel()
	for err := try(ctx); err != nil; err = try(ctx) {
		if time.Sleep(200 * time.Millisecond); ctx.Err() != nil {
			log, _ := bash(p.b, p.dir, "tail log")
			p.b.Fatalf("%v\n%s", err, log)
		}
	}
}

func (p peer) run(format string, args ...any) {
	p.await(func(context.Context) error {
		_, err := bash(p.b, p.dir, fmt.Sprintf(format, args...))
		return err
	})
}

// bucket returns a caller once the bucket "box" takes objects.
func (p peer) bucket() *gateways.S3 {
	c := gateways.NewS3("http://"+peerS3, peerKey, peerSecret)
	p.b.Cleanup(c.Close)
	p.await(func(ctx context.Context) error {
		c.Do(ctx, "PUT", "/box", nil) // it may exist
		return put(c, noise(mib))(ctx, 0)
	})
	return c
}

// startMinIO is one process, which codes 2+2 over four directories.
func startMinIO(b testing.TB) *gateways.S3 {
	p := newPeer(b, "minio")
	p.daemon("MINIO_ROOT_USER=%s MINIO_ROOT_PASSWORD=%s MINIO_CI_CD=1 MINIO_UPDATE=off MINIO_BROWSER=off HOME=$PWD minio server --address %s $PWD/disk{1...4}", peerKey, peerSecret, peerS3)
	return p.bucket()
}

// startSeaweedFS has one master, one filer and three volume servers, and is asked to fsync objects.
func startSeaweedFS(b testing.TB) *gateways.S3 {
	const master = "127.0.0.1:9333"
	p := newPeer(b, "weed", "curl")
	p.daemon("weed master -ip 127.0.0.1 -peers none -mdir . -defaultReplication 002 -volumeSizeLimitMB 1024")
	for i := range 3 {
		p.daemon("weed volume -ip 127.0.0.1 -port %d -mserver %s -max 40 -dir %s", 8081+i, master, b.TempDir())
	}
	p.run("curl -fsS -m 10 http://%s/dir/assign | grep fid", master)
	p.daemon("AWS_ACCESS_KEY_ID=%s AWS_SECRET_ACCESS_KEY=%s weed filer -ip 127.0.0.1 -master %s -defaultStoreDir . -s3 -s3.port 9100", peerKey, peerSecret, master)
	c := p.bucket()
	p.run(`weed shell -master %s -filer 127.0.0.1:8888 <<<'fs.configure -locationPrefix /buckets/ -fsync -apply' | grep '"fsync": *true'`, master)
	return c
}

// startGarage has three nodes, which fsync data and metadata.
func startGarage(b testing.TB) *gateways.S3 {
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
	return p.bucket()
}

// mountMooseFS has one master, and three chunk servers that fsync.
func mountMooseFS(b *testing.B) string {
	p := newPeer(b, "mfsmaster", "mfschunkserver", "mfsmount", "mfssetgoal", "/dev/fuse")
	const asRoot = "WORKING_USER = root\nWORKING_GROUP = root"
	p.run("ip address replace %s/32 dev lo", mooseMaster)
	p.write("master/metadata.mfs", "MFSM NEW")
	p.write("exports", "* / rw,admin,maproot=0\n")
	p.write("master.cfg", asRoot, "DATA_PATH = "+p.dir+"/master", "EXPORTS_FILENAME = "+p.dir+"/exports\n")
	p.daemon("mfsmaster -f -c master.cfg")
	p.run(": </dev/tcp/%s/9421", mooseMaster)
	for i := range 3 {
		p.write(fmt.Sprint(i, "/disks"), b.TempDir()+"\n")
		p.write(fmt.Sprint(i, ".cfg"), asRoot, "MASTER_HOST = "+mooseMaster, "HDD_FSYNC_BEFORE_CLOSE = 1",
			fmt.Sprintf("DATA_PATH = %s/%d\nHDD_CONF_FILENAME = %[1]s/%[2]d/disks\nCSSERV_LISTEN_PORT = %d\n", p.dir, i, 9431+i))
		p.daemon("mfschunkserver -f -c %d.cfg", i)
	}
	dir := b.TempDir()
	p.daemon("mfsmount -f -H %s -o mfsfsyncmintime=0 %s", mooseMaster, dir)
	p.run("mountpoint %s", dir)
	b.Cleanup(func() { check(b, syscall.Unmount(dir, syscall.MNT_DETACH)) })
	p.run("cd %s; mfssetgoal 3 .; rm -f probe; timeout 20 dd if=/dev/zero of=probe count=1 conv=fsync; mfsfileinfo probe | grep 'copy 3'", dir)
	return dir
}
