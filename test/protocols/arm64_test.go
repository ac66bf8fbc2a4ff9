//go:build linux

package protocols

import (
	"bytes"
	"debug/elf"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/test/testbed/faults"
	"github.com/dfs-go/dfs-go/test/testbed/gateways"
	"github.com/dfs-go/dfs-go/test/testbed/inproc"
)

const emulator = "qemu-aarch64-static"

// emulated returns a script that runs a binary for arm64. It names the emulator, so the kernel needs no binfmt handler.
func emulated(t *testing.T, binary string) string {
	file, err := elf.Open(binary)
	check(t, err)
	defer file.Close()
	if file.Machine != elf.EM_AARCH64 {
		t.Fatalf("%s is built for %v", binary, file.Machine)
	}
	qemu, err := exec.LookPath(emulator)
	check(t, err)
	script := filepath.Join(t.TempDir(), "dfs")
	check(t, os.WriteFile(script, fmt.Appendf(nil, "#!/bin/sh\nexec '%s' '%s' \"$@\"\n", qemu, binary), 0o700))
	return script
}

// TestArm64ServerBesideAmd64 has each architecture read what the other has written. Checksums, hashes,
// compression and erasure coding have assembly of their own on each.
func TestArm64ServerBesideAmd64(t *testing.T) {
	if *arm64Flag == "" {
		t.Skip("'make suite NAME=arm64' runs this")
	}
	need(t, emulator)
	script := emulated(t, *arm64Flag)
	b := faults.New(t, faults.Options{Servers: make([]faults.Server, 2)})
	arm := b.NewServer(faults.Server{})
	b.SetBinary(arm, script)
	writeHome(t, b.Path("."), "token", run(t, ".", b.Command().Env, b.Command().Path, "admin", "token", "-q"))
	b.StartServer(arm, "--join-file", b.Path("token"), "--quiet")
	b.ServerFile(arm, "env")
	b.WaitReady()

	key, operator := b.Key("alice", "write:/"), b.Client()
	dfs := func(binary string, args ...string) string { return run(t, ".", b.Command().Env, binary, args...) }
	native := b.Command().Path
	dfs(native, "mkdir", "-p", "/s3/data/packed", "/s3/data/coded")
	dfs(native, "policy", "set", "/s3/data/packed", "--compression", "zstd", "--dedup", "on")
	dfs(native, "policy", "set", "/s3/data/coded", "--redundancy", "2+1", "--allow-weaker", "--encode-after", "0s")
	content := append(noise(5*mib), make([]byte, 4*mib)...)
	s3 := func(id string) *gateways.S3 {
		return gateways.NewS3(b.S3URL(id), "alice", key).Over(b.GatewayClient())
	}
	var objects []string
	write := func(id, name string) {
		for _, dir := range []string{"/data/", "/data/packed/", "/data/coded/"} {
			check(t, s3(id).Do(t.Context(), http.MethodPut, dir+name, content).OK())
			objects = append(objects, dir+name)
		}
	}
	read := func(id string) {
		for _, object := range objects {
			if response := s3(id).Do(t.Context(), http.MethodGet, object, nil); response.OK() != nil || !bytes.Equal(response.Body, content) {
				t.Fatalf("%s at %s: %d bytes, %v", object, id, len(response.Body), response.OK())
			}
		}
	}
	write("s1", "of-amd64")
	write(arm, "of-arm64")
	read("s2")
	read(arm)

	session, hangUp, err := b.SFTP(arm, "alice", key, 10*time.Minute)
	check(t, err)
	file, err := session.Create("/by-sftp")
	check(t, err)
	_, err = file.Write(content)
	check(t, err)
	check(t, file.Close())
	hangUp()
	inproc.Expect(t, operator, "/by-sftp", content)

	// With one amd64 server dead, each commit needs the vote and the disk of the arm64 server, and reads decode.
	b.WaitUntil("the files are coded", func() bool {
		policy, err := operator.Policy(t.Context(), "/s3/data/coded")
		return err == nil && policy.Coded == int64(2*len(content))
	})
	b.Kill("s1")
	b.Leader()
	read(arm)
	write("s2", "without-s1")
	b.Start("s1")
	b.WaitReady()

	// The arm64 server loads its own snapshot and replays its log. Then an amd64 binary takes over its directory.
	_, err = admin.New(operator).Snapshot(t.Context(), b.URL(arm), 0)
	check(t, err)
	for _, binary := range []string{script, ""} {
		b.Kill(arm)
		b.SetBinary(arm, binary)
		b.Start(arm)
		b.WaitReady()
		b.SameState(operator)
	}
	if got := dfs(script, "cat", "/s3/data/packed/without-s1"); got != string(content) {
		t.Errorf("the arm64 client reads %d other bytes", len(got))
	}
	dfs(script, "fsck")
}
