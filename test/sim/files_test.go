package sim

import (
	"bytes"
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/dfs-go/dfs-go/client"
)

// readBound is how long a file may be unreadable once its DataNodes and a quorum are back.
const readBound = time.Minute

// span is a period of the history.
type span struct{ from, until time.Time }

func now() span { return span{time.Now(), time.Now()} }

// version is a content that a file may have had from the start of the call that wrote it, until
// a later call was acknowledged. An empty content also stands for a missing file.
type version struct {
	content []byte
	span    // its end is zero while the file may still have it
}

// file is the model of a file that has one writer.
type file struct {
	path string

	mu       sync.Mutex
	versions []version // guarded by mu
}

func (w *world) newFile(path string) *file {
	f := &file{path: path, versions: []version{{}}}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.files = append(w.files, f)
	return f
}

func (w *world) allFiles() []*file {
	w.mu.Lock()
	defer w.mu.Unlock()
	return slices.Clone(w.files)
}

// begin notes that a change is about to be sent.
func (f *file) begin(content []byte) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.versions = append(f.versions, version{content, span{from: time.Now()}})
}

// acknowledge notes that the last change has taken effect.
func (f *file) acknowledge() {
	f.mu.Lock()
	defer f.mu.Unlock()
	for i := range len(f.versions) - 1 {
		if f.versions[i].until.IsZero() {
			f.versions[i].until = time.Now()
		}
	}
}

// refuse notes that the last change has never taken effect.
func (f *file) refuse() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.versions = f.versions[:len(f.versions)-1]
}

// contents returns what the file may have held at some moment of a period.
func (f *file) contents(during span) (contents [][]byte) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, v := range f.versions {
		if !v.from.After(during.until) && (v.until.IsZero() || v.until.After(during.from)) {
			contents = append(contents, v.content)
		}
	}
	return contents
}

func download(c *client.Client, path string) ([]byte, error) {
	var got bytes.Buffer
	_, err := c.Download(context.Background(), path, &got, client.DownloadOptions{})
	if errors.Is(err, client.ErrNotFound) {
		return nil, nil
	}
	return got.Bytes(), err
}

func (w *world) compare(f *file, got []byte, during span) {
	if !slices.ContainsFunc(f.contents(during), func(want []byte) bool { return bytes.Equal(got, want) }) {
		w.record("%s has %d bytes, which is wrong", f.path, len(got))
		w.t.Errorf("safety: %s has %d bytes, which is not what was acknowledged", f.path, len(got))
	}
}

// read is a read during the faults. It may fail, but it gives no wrong or stale bytes.
func (w *world) read(c *client.Client, f *file) {
	began := time.Now()
	got, err := download(c, f.path)
	if err != nil {
		w.record("read %s: %v", f.path, err)
		return
	}
	w.compare(f, got, span{began, time.Now()})
}

// expectFiles fails unless the files can be read, and are as they were during a period.
func (w *world) expectFiles(files []*file, as span) {
	w.t.Helper()
	deadline := time.Now().Add(readBound)
	for _, f := range files {
		got, err := download(w.client, f.path)
		for err != nil && time.Now().Before(deadline) {
			time.Sleep(2 * time.Second)
			got, err = download(w.client, f.path)
		}
		if err != nil {
			w.t.Fatalf("safety: %s cannot be read after the faults: %v", f.path, err)
		}
		w.compare(f, got, as)
	}
}
