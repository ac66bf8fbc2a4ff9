package inproc_test

import (
	"bytes"
	"errors"
	"io"
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/internal/clientcore"
	"github.com/dfs-go/dfs-go/test/testbed/inproc"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

// slowDownload is a file that no backup names, and a reader who has its first bytes.
type slowDownload struct {
	t        *testing.T
	operator *client.Client
	content  []byte
	file     *client.File
	got      bytes.Buffer
}

const slowName = "/d/latest"

func beginSlowDownload(t *testing.T, operator, reader *client.Client) *slowDownload {
	d := &slowDownload{t: t, operator: operator, content: inproc.Content(6<<20, 1)}
	time.Sleep(time.Minute) // the first backup is older than the file
	must(t, operator.MkdirAll(t.Context(), "/d"))
	_, err := operator.Upload(t.Context(), slowName, bytes.NewReader(d.content), client.UploadOptions{Size: int64(len(d.content)), ChunkSize: 1 << 20})
	must(t, err)
	d.file, err = reader.Open(t.Context(), slowName)
	must(t, err)
	t.Cleanup(func() { must(t, d.file.Close()) })
	_, err = io.CopyN(&d.got, d.file, 1000)
	must(t, err)
	return d
}

func (d *slowDownload) replace() {
	_, err := d.operator.Upload(d.t.Context(), slowName, bytes.NewReader([]byte("new")), client.UploadOptions{Size: 3, Overwrite: true})
	must(d.t, err)
}

// finish reads the rest in some steps, and pauses before each.
func (d *slowDownload) finish(steps int, pause time.Duration) error {
	for range steps - 1 {
		time.Sleep(pause)
		if _, err := io.CopyN(&d.got, d.file, 400<<10); err != nil {
			return err
		}
	}
	time.Sleep(pause)
	_, err := io.Copy(&d.got, d.file)
	if err == nil && !bytes.Equal(d.got.Bytes(), d.content) {
		d.t.Fatal("the download has other bytes")
	}
	return err
}

func (d *slowDownload) heldBack() int64 {
	status, err := admin.New(d.operator).Status(d.t.Context())
	must(d.t, err)
	return status.Capacity.HeldBack
}

func TestADownloadHasAnHourAfterItsFileIsReplaced(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		cluster, operator := inproc.Run(t, 1, 2)
		d := beginSlowDownload(t, operator, inproc.ClientWith(t, cluster, inproc.NewKey(t, operator, "bob", "read:/d")))
		d.replace()
		must(t, d.finish(2, 30*time.Minute))
	})
}

func TestWhatADownloadOutlasts(t *testing.T) {
	for name, c := range map[string]struct {
		then func(*slowDownload)
		cut  bool
	}{
		"a deletion": {then: func(d *slowDownload) {
			must(d.t, d.operator.Delete(d.t.Context(), slowName, client.DeleteOptions{Permanent: true}))
		}},
		"the trash": {then: func(d *slowDownload) { must(d.t, d.operator.Delete(d.t.Context(), slowName, client.DeleteOptions{})) }},
		"a rename":  {then: func(d *slowDownload) { must(d.t, d.operator.Rename(d.t.Context(), slowName, "/elsewhere")) }},
		"not the end of its grant": {cut: true, then: func(d *slowDownload) {
			d.replace()
			_, err := admin.New(d.operator).Revoke(d.t.Context(), "bob", false, "read:/d")
			must(d.t, err)
		}},
		"not the release of garbage": {cut: true, then: func(d *slowDownload) {
			d.replace()
			_, err := admin.New(d.operator).ReleaseGarbage(d.t.Context())
			must(d.t, err)
		}},
	} {
		t.Run(name, func(t *testing.T) {
			virtual.Parallel(t, func(t *testing.T) {
				cluster, operator := inproc.Run(t, 1, 2)
				inproc.NewKey(t, operator, "other")
				d := beginSlowDownload(t, operator, inproc.ClientWith(t, cluster, inproc.NewKey(t, operator, "bob", "read:/d", "read:/e")))
				c.then(d)
				_, err := admin.New(operator).RemoveKey(t.Context(), "other", true) // all access tokens expire
				must(t, err)
				if err := d.finish(1, 2*time.Minute); (err != nil) != c.cut {
					t.Errorf("the download ends with %v", err)
				}
			})
		})
	}
}

func TestADownloadOutlastsAChangeOfTheLeader(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		cluster, operator := inproc.Run(t, 3, 2)
		d := beginSlowDownload(t, operator, operator)
		d.replace()
		must(t, cluster.Stop(inproc.LeaderID(t, operator)))
		must(t, d.finish(1, 3*time.Minute))
	})
}

// A mount pins its open files. What a database has read through it is not held back.
func TestNothingIsHeldBackForTheReadsOfAMount(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		cluster, operator := inproc.Run(t, 1, 2)
		mount := inproc.ClientWith(t, cluster, cluster.Credential())
		clientcore.Of(mount).NameNodes.PinsOpenFiles()
		d := beginSlowDownload(t, operator, mount)
		d.replace()
		if err := d.finish(1, 2*time.Minute); !errors.Is(err, client.ErrNotFound) || d.heldBack() != 0 {
			t.Errorf("%d bytes are held back, and the read ends with %v", d.heldBack(), err)
		}
	})
}
