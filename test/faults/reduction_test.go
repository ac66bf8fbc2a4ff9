//go:build linux

package faults

import (
	"bytes"
	"errors"
	"fmt"
	"os/exec"
	"slices"
	"testing"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/test/testbed/faults"
)

// TestKillsBetweenDeletionsOfSharedChunks deletes overlapping files in a random order. After each
// deletion the leader or a DataNode is killed, and all other files are read.
func TestKillsBetweenDeletionsOfSharedChunks(t *testing.T) {
	faults.Duration(t)
	t.Parallel()
	const files, step = 6, 200 << 10
	b := faults.New(t, faults.Options{NameNodes: 3, DataNodes: 3, NameNodeFlags: []string{"-reclaim-grace", "1s"}})
	random, c, ctx := faults.Random(t), b.Client(), t.Context()
	if _, err := c.SetPolicy(ctx, "/", client.PolicyChange{Set: map[string]string{client.SettingCompression: "zstd", client.SettingDedup: "on"}}); err != nil {
		t.Fatal(err)
	}
	text := fmt.Appendf(nil, "%x", randomData(random, files*step))
	content := func(i int) []byte { return bytes.Repeat(text[i*step:][:3*step], 2) }
	for i := range files {
		if _, err := c.Upload(ctx, fmt.Sprint(i), bytes.NewReader(content(i)), client.UploadOptions{ChunkSize: 256 << 10}); err != nil {
			t.Fatal(err)
		}
	}
	if policy, err := c.Policy(ctx, "/"); err != nil || policy.SavedByDedup == 0 {
		t.Fatalf("the files share nothing: %+v, %v", policy, err)
	}
	for left := random.Perm(files); len(left) > 0; left = left[1:] {
		if err := c.Delete(ctx, fmt.Sprint(left[0]), client.DeleteOptions{Permanent: true}); err != nil {
			t.Fatal(err)
		}
		b.Restart([]string{b.Leader(), b.DataNodes()[random.IntN(3)]}[len(left)%2])
		b.WaitReady()
		for _, i := range left[1:] {
			var got bytes.Buffer
			if _, err := c.Download(ctx, fmt.Sprint(i), &got, client.DownloadOptions{}); err != nil || !bytes.Equal(got.Bytes(), content(i)) {
				t.Fatalf("file %d is wrong after the deletion of %d: %v", i, left[0], err)
			}
		}
		if report, err := admin.New(c).Fsck(ctx); err != nil || report.Miscounted != 0 {
			t.Fatalf("%+v, %v", report, err)
		}
	}
	b.WaitUntil("all space is free", func() bool {
		nodes, err := admin.New(c).Nodes(ctx)
		return err == nil && !slices.ContainsFunc(nodes, func(n admin.Node) bool { return n.Chunks > 0 })
	})
}

// oldClientsMeetReducedFiles has a client of the release before read and edit files that are
// compressed and deduplicated; one of them has a chunk many times. curl reads them too.
func (r *rollout) oldClientsMeetReducedFiles() {
	t, c := r.t, r.b.Client()
	made := c.MkdirAll(t.Context(), "/reduced")
	_, err := c.SetPolicy(t.Context(), "/reduced", client.PolicyChange{Set: map[string]string{client.SettingCompression: "zstd", client.SettingDedup: "on"}})
	if err := errors.Join(made, err); err != nil {
		t.Fatal(err)
	}
	text := fmt.Appendf(nil, "%x", randomData(r.random, 300<<10))
	for name, content := range map[string][]byte{"/reduced/small": text[:5000], "/reduced/text": text, "/reduced/repeats": make([]byte, 1<<20)} {
		result, err := c.Upload(t.Context(), name, bytes.NewReader(content), client.UploadOptions{ChunkSize: 256 << 10})
		if err != nil || result.Sent >= result.Size {
			t.Fatalf("%s: %+v, %v", name, result, err)
		}
		if got := r.run(r.old, nil, "cat", name); !bytes.Equal(got, content) {
			t.Fatalf("the old client reads %d bytes that are not the %d of %s", len(got), len(content), name)
		}
		if got := r.curl(name); !bytes.Equal(got, content) {
			t.Fatalf("curl reads %d bytes that are not the %d of %s", len(got), len(content), name)
		}
		r.run(r.old, nil, "truncate", fmt.Sprint(len(content)-1000), name)
		r.run(r.old, []byte("appended"), "append", "-", name)
		var got bytes.Buffer
		_, err = c.Download(t.Context(), name, &got, client.DownloadOptions{})
		if err != nil || got.String() != string(content[:len(content)-1000])+"appended" {
			t.Fatalf("the old client has left %d wrong bytes in %s: %v", got.Len(), name, err)
		}
	}
}

// curl reads a file by the list of its chunks, without any header of ours.
func (r *rollout) curl(name string) []byte {
	const script = `curl -fsSL --retry 30 "$0/files?path=$1" | jq -r '.chunks[] | .locations[0].url + "/chunks/" + .id' | xargs curl -fsS`
	var said bytes.Buffer
	cmd := exec.CommandContext(r.t.Context(), "bash", "-o", "pipefail", "-c", script, r.b.URL(r.b.Leader()), name)
	cmd.Stderr = &said
	content, err := cmd.Output()
	if err != nil {
		r.t.Fatalf("curl cannot read %s: %v: %s", name, err, &said)
	}
	return content
}
