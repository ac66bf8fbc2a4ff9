//go:build linux

package bench

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/dfs-go/dfs-go/test/testbed/peers"
)

// The references are what could limit a cluster on this machine: its disk, a web server, and etcd.

// storeRawFiles writes each file three times, as replicas are.
func storeRawFiles(t *turn) {
	size := t.largeFile()
	one, four, small := storeRows(size)
	t.record(one, float64(size)/mib/3*t.rawFiles(t.TempDir(), 3, size))
	t.record(four, float64(size/4)/mib/3*t.rawFiles(t.TempDir(), 12, size/4))

	var dirs []*os.File
	for range 3 {
		dir, err := os.Open(t.TempDir())
		t.must(err)
		defer dir.Close() // only synced
		dirs = append(dirs, dir)
	}
	data := noise(smallSize)
	t.record(small, t.forAWhile(16, func(_ context.Context, i int) (err error) {
		for _, dir := range dirs {
			name := filepath.Join(dir.Name(), strconv.Itoa(i))
			err = errors.Join(err, writeDurably(name+".tmp", data, len(data)), os.Rename(name+".tmp", name), dir.Sync())
		}
		return err
	}))
}

// rawFiles writes the files 1 to count, and returns how many in a second.
func (t *turn) rawFiles(dir string, count, size int) float64 {
	data := noise(min(size, 8*mib))
	return t.together(min(count, 16), count, func(_ context.Context, i int) error {
		return writeDurably(filepath.Join(dir, strconv.Itoa(i)), data, size)
	})
}

// writeDurably writes size bytes, made of data, and fsyncs.
func writeDurably(name string, data []byte, size int) error {
	f, err := os.Create(name)
	if err != nil {
		return err
	}
	for left := size; left > 0 && err == nil; left -= len(data) {
		_, err = f.Write(data[:min(left, len(data))])
	}
	return errors.Join(err, f.Sync(), f.Close())
}

func readFromNginx(t *turn) {
	root, size := t.TempDir(), t.largeFile()
	base := peers.Nginx(t, root)
	web := &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: 64, DisableCompression: true, ReadBufferSize: 64 * kib}}
	defer web.CloseIdleConnections()
	// serve stores files and reads each once. It returns how to read them again.
	serve := func(files, size int) func(context.Context, int) error {
		dir := strconv.Itoa(size)
		t.must(os.Mkdir(filepath.Join(root, dir), 0o755))
		t.rawFiles(filepath.Join(root, dir), files, size)
		read := func(_ context.Context, i int) error {
			response, err := web.Get(fmt.Sprintf("%s/%s/%d", base, dir, 1+i%files))
			if err != nil {
				return err
			}
			defer response.Body.Close()
			// io.Discard alone takes 8 KiB at a time.
			arrived, err := io.CopyBuffer(struct{ io.Writer }{io.Discard}, response.Body, make([]byte, min(size, 256*kib)))
			if err == nil && arrived != int64(size) {
				return fmt.Errorf("%s, with %d of %d bytes", response.Status, arrived, size)
			}
			return err
		}
		t.together(1, files, read)
		return read
	}
	one, eight, small := readRows(size)
	t.record(one, float64(size)/mib*t.together(1, 3, serve(1, size)))
	t.record(eight, float64(size/8)/mib*t.together(8, 24, serve(8, size/8)))
	t.record(small, t.forAWhile(16, serve(4000, smallSize)))
}

// startEtcd returns how to measure the rate of "put" or "get" with some clients. The keys for "get" are there.
func startEtcd(t *turn) (rate func(operation string, clients int) float64, pids []int) {
	members, pids := peers.Etcd(t)
	program := filepath.Join(t.TempDir(), "etcdload")
	t.run(t.command("go", "build", "-C", "etcdload", "-o", program, "."))
	rate = func(operation string, clients int) float64 {
		printed := t.run(t.command(program, strings.Join(members, ","), operation, strconv.Itoa(clients), t.duration().String())).output
		return field("\n"+string(printed), "")
	}
	rate("fill", 16)
	return rate, pids
}

func changeEtcd(t *turn) {
	rate, _ := startEtcd(t)
	puts := rate("put", 128)
	t.record(mkdirRow, puts)
	t.record(createRow, puts)
	t.record(statRow, rate("get", 64))
}
