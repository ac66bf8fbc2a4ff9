//go:build linux

package browser

import (
	"crypto/rand"
	"strings"
	"testing"

	"github.com/chromedp/chromedp"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/test/testbed/faults"
)

// TestUploadsSayWhatIsStored runs behind nginx.
func TestUploadsSayWhatIsStored(t *testing.T) {
	takeTurn(t)
	bed := faults.New(t, faults.Options{Servers: make([]faults.Server, 3)})
	nginx := startNginx(t, bed)
	p := &person{Tab: nginx.open(t, bed), cluster: bed.Client(), large: []byte(strings.Repeat(rand.Text(), 350_000))}
	p.must(p.cluster.MkdirAll(t.Context(), "/s3/inbox"))
	p.LogIn("s1", bed.Key("alice", "write:/s3/inbox"))
	p.setMayFail(p.mayAsk)
	p.visit("#files?path=/s3/inbox")
	perform(t, []step{
		{"cancels too late", p.cancelsTooLate}, {"cancels in time", p.cancelsInTime}, {"drops an empty folder", p.dropsEmptyFolder},
		{"loses responses", p.losesResponses}, {"loses a response to another writer", p.losesResponseToAnother},
		{"changes the server", func() {
			serving := nginx.lastUpstream(t, bed)
			p.uploadsThrough("failover.tar", func() { bed.Kill(serving) })
			bed.StartServer(serving, nginx.flags...)
		}},
		{"outlasts a restart of all", func() {
			p.uploadsThrough("restart.tar", func() {
				bed.Kill(bed.Servers()...)
				p.WaitForState("unreachable")
				p.waitFor(".uploads", "Waiting for the cluster")
				p.inspect("upload-waits")
				for _, id := range bed.Servers() {
					bed.StartServer(id, nginx.flags...)
				}
			})
		}},
	})
}

// upload chooses files that hold their names.
func (p *person) upload(names ...string) {
	dir := p.t.TempDir()
	var files []string
	for _, name := range names {
		files = append(files, p.local(dir, name, []byte(name)))
	}
	run(p.Tab, chromedp.SetUploadFiles(chromedp.CSS("#chooser"), files))
}

func (p *person) lacks(path string) {
	p.t.Helper()
	if _, err := p.cluster.Stat(p.t.Context(), path); client.CodeOf(err) != client.ErrNotFound {
		p.t.Errorf("%s must not exist: %v", path, err)
	}
}

const fileUploads, objectUploads = `*/api/content\?*`, `*/api/object\?*`

func (p *person) cancelsTooLate() {
	end := p.hold(fileUploads, func() { p.upload("a", "b", "c") })
	p.click(".uploads", "Cancel")
	end(false)
	p.waitForTexts(".uploads .failures bdi", "/s3/inbox/b", "/s3/inbox/c")
	p.waitFor(".uploads[data-done]", "")
	p.inspect("cancelled")
	p.uploaded("1 file uploaded, 2 not")
	p.holds("/s3/inbox/a", []byte("a"))
	p.lacks("/s3/inbox/b")
}

// beginsUpload returns while a part of a large file is sent.
func (p *person) beginsUpload(name string) {
	p.limitUploads(100 << 10)
	p.drop(p.local(p.t.TempDir(), name, p.large))
	p.waitFor(".uploads", "KiB of")
}

func (p *person) cancelsInTime() {
	p.beginsUpload("cancelled.tar")
	p.click(".uploads", "Cancel")
	p.uploaded("0 files uploaded, 1 not")
	p.limitUploads(-1)
	p.lacks("/s3/inbox/cancelled.tar")
}

func (p *person) dropsEmptyFolder() {
	p.drop(p.t.TempDir())
	p.waitFor(".toast", "Nothing is uploaded")
	p.inspect("empty-folder")
}

func (p *person) losesResponses() {
	for _, target := range [][3]string{{"#bucket", objectUploads, "object"}, {"#files", fileUploads, "file"}} {
		p.visit(target[0] + "?path=/s3/inbox")
		end := p.hold(target[1], func() { p.upload(target[2]) })
		before, err := p.cluster.Stat(p.t.Context(), "/s3/inbox/"+target[2])
		p.must(err)
		end(true)
		p.uploaded("1 file uploaded")
		if after, err := p.cluster.Stat(p.t.Context(), before.Path); err != nil || after.Version != before.Version {
			p.t.Errorf("%s was stored twice: %v", before.Path, err)
		}
	}
}

func (p *person) losesResponseToAnother() {
	end := p.hold(fileUploads, func() { p.upload("mine") })
	_, err := p.cluster.Upload(p.t.Context(), "/s3/inbox/mine", strings.NewReader("hers"), client.UploadOptions{Overwrite: true})
	p.must(err)
	end(true)
	p.click("dialog", "Skip")
	p.uploaded("0 files uploaded, 1 skipped")
	p.holds("/s3/inbox/mine", []byte("hers"))
}

func (p *person) uploadsThrough(name string, fault func()) {
	p.beginsUpload(name)
	fault()
	p.limitUploads(-1)
	p.uploaded("1 file uploaded")
	p.holds("/s3/inbox/"+name, p.large)
}
