//go:build linux

package bench

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/test/testbed/peers"
)

// rclone copies between the S3 gateway and MinIO. restic reads and writes a local directory, so it
// does less work.
var offsiteTools = []system{
	ours(func(t *turn) {
		v := newVault(t)
		v.eachTree(func(name, title string, size int) {
			archive := "s3://box/" + name
			t.record(title+": copy to MinIO, s", v.dfs("offsite", "run", "/s3/"+name, archive).seconds, lessIsBetter)
			t.record(title+": archive over data", v.stored(name)/float64(size), atMost(1.05))
			t.record(title+": restore to the cluster, s", v.dfs("offsite", "restore", archive, "dfs:/restored/"+name).seconds, lessIsBetter)
			t.record(title+": restore to a local directory, s", v.dfs("offsite", "restore", archive, name+".back").seconds, lessIsBetter)
			t.shell(v.dir, `diff -r "$1" "$1.back"`, name)
			v.tool("rclone", "copy", name, "minio:box/plain/"+name)
			t.record(title+": import from MinIO, s", v.dfs("import", "s3://box/plain/"+name, "/imported/"+name).seconds, lessIsBetter)
		})
	}),
	peer("rclone", func(t *turn) {
		v := newVault(t)
		v.eachTree(func(name, title string, _ int) {
			t.record(title+": copy to MinIO, s", v.tool("rclone", "copy", "dfs:"+name, "minio:box/"+name).seconds)
			back := v.tool("rclone", "copy", "minio:box/"+name, "dfs:"+name+"-copy")
			t.record(title+": restore to the cluster, s", back.seconds)
			t.record(title+": import from MinIO, s", back.seconds)
		})
	}),
	peer("restic", func(t *turn) {
		t.need("restic")
		v := newVault(t)
		v.eachTree(func(name, title string, size int) {
			repository := "--repo=s3:" + v.minio.URL + "/box/" + name
			v.tool("restic", repository, "init")
			t.record(title+": copy to MinIO, s", v.tool("restic", repository, "backup", name).seconds)
			t.record(title+": archive over data", v.stored(name)/float64(size))
			t.record(title+": restore to a local directory, s", v.tool("restic", repository, "restore", "latest", "--target", name+".back").seconds)
		})
	}),
}

// vault is a cluster, a MinIO, and a directory in which commands run.
type vault struct {
	c     *cluster
	t     *turn
	minio *peers.Store
	dir   string
}

func newVault(t *turn) *vault {
	t.need("rclone")
	v := &vault{t: t, minio: peers.MinIO(t), c: t.servers(3), dir: t.TempDir()}
	const remote = "[%s]\ntype = s3\nprovider = Other\nendpoint = %s\naccess_key_id = %s\nsecret_access_key = %s\n"
	own := v.c.s3(v.c.follower())
	config := fmt.Sprintf(remote, "minio", v.minio.URL, v.minio.Name, v.minio.Key) + fmt.Sprintf(remote, "dfs", own.URL, own.Name, own.Key)
	t.must(os.WriteFile(filepath.Join(v.dir, "rclone.conf"), []byte(config), 0o600))
	return v
}

func (v *vault) prepare(cmd *exec.Cmd) *exec.Cmd {
	cmd.Dir = v.dir
	cmd.Env = append(cmd.Environ(), "HOME="+v.dir, "XDG_CACHE_HOME="+v.dir, "RCLONE_CONFIG=rclone.conf", "RCLONE_TRANSFERS=16", "RESTIC_PASSWORD=bench",
		"AWS_ENDPOINT_URL="+v.minio.URL, "AWS_ACCESS_KEY_ID="+v.minio.Name, "AWS_SECRET_ACCESS_KEY="+v.minio.Key, "AWS_REGION=us-east-1", "AWS_EC2_METADATA_DISABLED=true")
	return cmd
}

func (v *vault) dfs(args ...string) cost { return v.t.run(v.prepare(v.c.dfs(args...))) }

func (v *vault) tool(program string, args ...string) cost {
	return v.t.run(v.prepare(v.t.command(program, args...)))
}

// stored returns the bytes below a prefix in MinIO.
func (v *vault) stored(prefix string) float64 {
	var size struct{ Bytes float64 }
	v.t.must(json.Unmarshal(v.tool("rclone", "size", "--json", "minio:box/"+prefix).output, &size))
	return size.Bytes
}

// eachTree makes trees of random files, each as a local directory and as a bucket of that name.
func (v *vault) eachTree(measure func(name, title string, size int)) {
	random := rand.NewChaCha8([32]byte{})
	for _, tree := range []struct {
		name        string
		count, size int
	}{
		{"large", (v.t.size("MIB", 1024, 32) + 15) / 16, 16 * mib},
		{"small", v.t.size("OBJECTS", 10_000, 500), smallSize},
	} {
		data := make([]byte, tree.size)
		for i := range tree.count {
			dir := filepath.Join(v.dir, tree.name, fmt.Sprint(i/500))
			_, _ = random.Read(data) // never fails
			v.t.must(os.MkdirAll(dir, 0o755), os.WriteFile(filepath.Join(dir, fmt.Sprint(i)), data, 0o644))
		}
		v.dfs("sync", "--quiet", tree.name, "dfs:/s3/"+tree.name)
		measure(tree.name, number(float64(tree.count))+" × "+byteSize(tree.size), tree.count*tree.size)
	}
}

func copyManyFiles(t *turn) {
	v := newVault(t)
	files, native := t.size("FILES", 1_000_000, 5000), v.c.Client()
	t.together(256, files, func(ctx context.Context, i int) error {
		content := strings.NewReader(fmt.Sprintf("%x%240d", rand.Uint64()|1<<63, i))
		_, err := native.Upload(ctx, fmt.Sprintf("/many/%d/%d", i/500, i), content, client.UploadOptions{Size: content.Size()})
		return err
	})
	t.record("files of 256 bytes", float64(files))
	step := func(title string, args ...string) {
		c := v.dfs(args...)
		t.record(title+", s", c.seconds)
		t.record(title+", peak MiB", c.peakMiB, atMost(512))
	}
	const archive = "s3://box/many"
	step("first run", "offsite", "run", "/many", archive)
	before := v.stored("many")
	step("unchanged run", "offsite", "run", "/many", archive)
	unchanged := v.stored("many")
	t.record("unchanged run, KiB stored", (unchanged-before)/kib, atMost(64))
	_, err := native.Upload(t.Context(), "/many/new", bytes.NewReader(noise(mib)), client.UploadOptions{})
	t.must(err)
	v.dfs("offsite", "run", "/many", archive)
	t.record("MiB stored for one new MiB", (v.stored("many")-unchanged)/mib)
	step("`verify --read-data`", "offsite", "verify", archive, "--read-data")
	step("restore", "offsite", "restore", archive, "dfs:/restored")
}
