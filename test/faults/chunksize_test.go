//go:build linux

package faults

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/test/testbed/faults"
	"github.com/dfs-go/dfs-go/test/testbed/gateways"
)

func TestEveryProtocolGivesLargeFilesTheChunkSizeOfTheCluster(t *testing.T) {
	faults.Duration(t)
	t.Parallel()
	const chunk = 8 << 20
	b := faults.New(t, faults.Options{Servers: make([]faults.Server, 1)})
	o, c, key := shellOf(t, b, "s1"), b.Client(), b.Key("alice", "admin")
	o.expect(2, "whole MiB, from 4MiB to 32MiB", "dfs admin config set chunk-size 1MiB")
	o.expect(0, "8MiB", "dfs admin config set chunk-size 8MiB && dfs mkdir -p /s3/box")
	data := make([]byte, 2*chunk+1000)
	_, _ = rand.NewChaCha8([32]byte{}).Read(data) // never fails
	local := b.Path("local")
	if err := os.WriteFile(local, data, 0o600); err != nil {
		t.Fatal(err)
	}
	put := func(binary string, flags ...string) func(string) error {
		return func(path string) error {
			cmd := b.CommandAs(key, append([]string{"put", local, path}, flags...)...)
			if binary != "" {
				cmd.Path = binary
			}
			return cmd.Run()
		}
	}
	throughMount := func(flags ...string) func(string) error {
		return func(path string) error {
			dir, kill := b.Mount(key, flags...)
			defer kill()
			// The second write goes on from a commit, and the third changes what the first has stored. Another
			// process writes: each child of this one would close the file at its exec, and so commit a short chunk.
			const script = `exec 3>"$2"
				dd if="$1" bs=8M count=1 conv=fsync >&3
				dd if="$1" bs=8M skip=1 conv=fsync >&3
				dd if="$1" of="$2" bs=100 skip=1 seek=1 count=1 conv=notrunc,fsync`
			if out, err := exec.Command("sh", "-ec", script, "sh", local, filepath.Join(dir, path)).CombinedOutput(); err != nil {
				return fmt.Errorf("%w: %s", err, out)
			}
			return nil
		}
	}
	for _, way := range []struct {
		name  string
		chunk int64
		store func(path string) error
	}{
		{"put", chunk, put("")},
		{"previous-release", chunk, put(faults.Earlier(t, previousRelease))},
		{"chosen", 4 << 20, put("", "--chunk-size", "4MiB")},
		{"s3", chunk, func(path string) error {
			s3 := gateways.NewS3(b.S3URL("s1"), "alice", key).Over(b.GatewayClient())
			return s3.Do(t.Context(), "PUT", strings.TrimPrefix(path, "/s3"), data).OK()
		}},
		{"webdav", chunk, func(path string) error {
			request, err := http.NewRequestWithContext(t.Context(), "PUT", b.WebDAVURL("s1")+path, bytes.NewReader(data))
			if err != nil {
				return err
			}
			request.SetBasicAuth("alice", key)
			response, err := b.GatewayClient().Do(request)
			if err != nil {
				return err
			}
			return response.Body.Close() // the file shows whether it was stored
		}},
		{"sftp", chunk, func(path string) error {
			session, hangUp, err := b.SFTP("s1", "alice", key, 5*time.Minute)
			if err != nil {
				return err
			}
			defer hangUp()
			f, err := session.Create(path)
			if err != nil {
				return err
			}
			_, err = io.Copy(f, bytes.NewReader(data))
			return errors.Join(err, f.Close())
		}},
		{"mount", chunk, throughMount()},
		{"writeback", chunk, throughMount("--writeback")},
	} {
		path := "/s3/box/" + way.name
		if err := way.store(path); err != nil {
			t.Errorf("%s: %v", way.name, err)
			continue
		}
		var got bytes.Buffer
		if _, err := c.Download(t.Context(), path, &got, client.DownloadOptions{}); err != nil || !bytes.Equal(got.Bytes(), data) {
			t.Errorf("%s: other bytes came back: %v", way.name, err)
		}
		layout, err := c.Layout(t.Context(), path)
		var largest int64
		for _, stored := range layout.Chunks {
			largest = max(largest, stored.Size)
		}
		if err != nil || layout.ChunkSize != way.chunk || largest != way.chunk {
			t.Errorf("%s: the chunk size is %d, and the largest chunk has %d bytes: %v", way.name, layout.ChunkSize, largest, err)
		}
	}
}
