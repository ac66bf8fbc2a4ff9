//go:build linux

package encryption

import (
	"bytes"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/test/testbed/faults"
	"github.com/dfs-go/dfs-go/test/testbed/gateways"
)

// TestImagesYieldNothing searches the raw disks. On plain ones the same search must find everything.
func TestImagesYieldNothing(t *testing.T) {
	for _, encrypted := range []bool{true, false} {
		t.Run(fmt.Sprint("encrypted=", encrypted), func(t *testing.T) {
			machine := server(1, "DFS_NAMENODE_BACKUP_INTERVAL=2s")
			s := newSite(t, faults.Options{Servers: []faults.Server{machine, machine, machine}, Encrypted: encrypted})
			m := &markers{site: s, all: map[string]string{"PEM": "PRIVATE KEY", "secret": s.ServerFile("s1", "secret"), "file name": "identity.json"}}
			for line := range strings.Lines(s.ServerFile("s1", "env")) {
				if key, found := strings.CutPrefix(line, "export AWS_SECRET_ACCESS_KEY="); found {
					m.all["S3 key"] = strings.Trim(key, "'\n")
				}
			}
			if m.all["S3 key"] == "" {
				t.Fatal("env has no S3 key")
			}
			m.writeThroughProtocols(encrypted)
			m.writeUnderPolicies()
			s.dfs("admin", "snapshot")
			s.Kill("s3") // its directory is lost and replaced, so that its chunks come by repair
			s.must(os.RemoveAll(s.Dirs("s3")[0]))
			s.AddDataDisk("s3", disk)
			s.StartServer("s3", "--drop-data-dir", s.Dirs("s3")[0])
			s.awaitFile(s.Dirs("s3")[1] + "/chunks/*/*")
			s.Kill(s.Servers()...)
			found := make(map[string]bool)
			for _, id := range s.Servers() {
				s.Remount(id, func(image string) { m.search(image, found) })
			}
			for name := range m.all {
				if found[name] == encrypted {
					t.Errorf("%s: found is %t", name, found[name])
				}
			}
		})
	}
}

// markers are random texts that were stored.
type markers struct {
	*site
	all map[string]string // by what they are
}

func (m *markers) mark(what string) string {
	m.all[what] = rand.Text()
	return m.all[what]
}

// each writes a file for a segment and one for a chunk file, with markers as names and content.
func (m *markers) each(way string, write func(name string, content []byte)) {
	for size, repeat := range map[string]int{"small": 2, "large": 8000} {
		write(m.mark(way+" "+size+" name"), bytes.Repeat([]byte(m.mark(way+" "+size+" content")), repeat))
	}
}

func (m *markers) put(path string, content []byte) {
	cmd := m.Command("put", "-", path)
	cmd.Stdin = bytes.NewReader(content)
	m.run(cmd)
}

func (m *markers) writeThroughProtocols(encrypted bool) {
	ctx, key := m.t.Context(), m.Key("writer", "admin")
	m.each("the command line", func(name string, content []byte) { m.put("/"+name, content) })

	s3 := gateways.NewS3(m.S3URL("s2"), "writer", key).Over(m.GatewayClient())
	m.must(s3.Do(ctx, http.MethodPut, "/markers", nil).OK())
	m.each("S3", func(name string, content []byte) {
		response := s3.Do(ctx, http.MethodPut, "/markers/"+name, content, "X-Amz-Meta-Note", m.mark(fmt.Sprint("S3 metadata ", len(content))))
		m.must(response.OK())
		if got := response.Header.Get("X-Amz-Server-Side-Encryption"); (got == "AES256") != encrypted {
			m.t.Errorf("S3 reports the encryption %q", got)
		}
	})

	m.each("WebDAV", func(name string, content []byte) {
		request, err := http.NewRequestWithContext(ctx, http.MethodPut, m.WebDAVURL("s1")+"/"+name, bytes.NewReader(content))
		m.must(err)
		request.SetBasicAuth("writer", key)
		response, err := m.GatewayClient().Do(request)
		m.must(err)
		if m.must(response.Body.Close()); response.StatusCode != http.StatusCreated {
			m.t.Fatalf("WebDAV: %s", response.Status)
		}
	})

	session, hangUp, err := m.SFTP("s3", "writer", key, 5*time.Minute)
	m.must(err)
	defer hangUp()
	m.each("SFTP", func(name string, content []byte) {
		file, err := session.Create("/" + name)
		m.must(err)
		_, err = file.Write(content)
		m.must(errors.Join(err, file.Close()))
	})

	dir, unmount := m.Mount(key)
	defer unmount()
	m.each("a mount", func(name string, content []byte) { m.must(os.WriteFile(filepath.Join(dir, name), content, 0o600)) })
	file, err := os.Create(filepath.Join(dir, "edited"))
	m.must(err)
	edit := m.mark("edits")
	for repeat := 8000; repeat > 7996; repeat-- { // each leaves little of the last, so most bytes are dead
		_, err := file.WriteAt(bytes.Repeat([]byte(edit), repeat), 0)
		m.must(errors.Join(err, file.Sync()))
	}
	m.must(file.Close())
	c := m.Client()
	m.WaitUntil("the edits are compacted", func() bool {
		layout, err := c.Layout(ctx, "/edited")
		return err == nil && len(layout.Chunks) < 4
	})
}

func (m *markers) writeUnderPolicies() {
	for dir, flags := range map[string]string{"/coded": "--redundancy 2+1 --allow-weaker --encode-after 1s", "/reduced": "--compression zstd --dedup on"} {
		m.dfs("mkdir", dir)
		m.dfs(append([]string{"policy", "set", dir}, strings.Fields(flags)...)...)
	}
	for range 2 {
		m.put("/coded/"+rand.Text(), bytes.Repeat([]byte(m.mark("coded content")), 80_000))
	}
	noise := make([]byte, 100_000) // zstd stores it as it is, with the marker in it
	_, _ = rand.Read(noise)
	copy(noise[50_000:], m.mark("compressed content"))
	m.put("/reduced/file", append(noise, make([]byte, 400_000)...))
	operator := admin.New(m.Client())
	m.WaitUntil("a stripe is coded", func() bool {
		status, err := operator.Status(m.t.Context())
		return err == nil && status.Totals.Coded > 0
	})
}

// search notes which markers are in an image. It skips the holes.
func (m *markers) search(image string, found map[string]bool) {
	file, err := os.Open(image)
	m.must(err)
	defer file.Close()
	for end := int64(0); ; {
		start, err := file.Seek(end, unix.SEEK_DATA)
		if errors.Is(err, unix.ENXIO) {
			return
		}
		m.must(err)
		end, err = file.Seek(start, unix.SEEK_HOLE)
		m.must(err)
		data, err := io.ReadAll(io.NewSectionReader(file, start, end-start))
		m.must(err)
		for name, marker := range m.all {
			found[name] = found[name] || bytes.Contains(data, []byte(marker))
		}
	}
}
