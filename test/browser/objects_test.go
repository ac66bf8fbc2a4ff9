//go:build linux

package browser

import (
	"archive/zip"
	"bytes"
	"fmt"
	"io"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/chromedp/chromedp"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/client/admin"
)

// texts returns the label, or else the text, of some elements.
func (b *Tab) texts(selector string) []string {
	b.t.Helper()
	return eval[[]string](b, `[...document.querySelectorAll(%s)].map(e => e.ariaLabel ?? e.textContent)`, selector)
}

func (b *Tab) waitForTexts(selector string, want ...string) {
	b.t.Helper()
	b.waitUntil(fmt.Sprintf("%s to be %q", selector, want), func() bool { return slices.Equal(b.texts(selector), want) })
}

// jobEnded waits for the report of a deletion or a download, checks the keys that have failed, and dismisses it.
func (p *person) jobEnded(text string, failed ...string) {
	p.t.Helper()
	p.waitFor(".job[data-done] strong", text)
	p.waitForTexts(".job .failures bdi", failed...)
	p.click(".job", "Dismiss")
	p.waitForTexts(".job")
	p.settle()
}

func (p *person) put(bucket client.Bucket, key, content string, lock client.ObjectLock) (version string) {
	p.t.Helper()
	made, err := bucket.Put(p.t.Context(), key, strings.NewReader(content), client.PutObjectOptions{UploadOptions: client.UploadOptions{Overwrite: true}, Lock: lock})
	p.must(err)
	return made.VersionID
}

func (p *person) unpack(archive []byte) map[string]string {
	reader, err := zip.NewReader(bytes.NewReader(archive), int64(len(archive)))
	p.must(err)
	files := make(map[string]string)
	for _, file := range reader.File {
		entry, err := file.Open()
		p.must(err)
		content, err := io.ReadAll(entry)
		p.must(err)
		files[file.Name] = string(content)
	}
	return files
}

func (p *person) worksWithObjects(name string, inspect func(string)) {
	const markup = `<img src=x onerror="window.ran=1"> %41 #?+&`
	ctx, dir, local := p.t.Context(), "/s3/"+name, p.t.TempDir()
	bucket := p.cluster.Bucket(dir)
	p.click("nav", "Buckets")
	p.click("main", "New bucket")
	p.respond("Create the bucket", "name", name)
	p.done("created")
	p.put(bucket, markup, "markup", client.ObjectLock{})
	p.put(bucket, "odd//../up", "up", client.ObjectLock{})
	p.must(p.cluster.MkdirAll(ctx, dir+"/2026/june/empty")) // as through a mount
	p.put(bucket, "2026", "beside a folder", client.ObjectLock{})
	p.click("main", name)
	p.waitFor(".entry", "odd/")
	p.settle()

	run(p.Tab, chromedp.SetUploadFiles(chromedp.CSS("#chooser"), []string{p.local(local, "survey.tar", p.large), p.local(local, "notes.md", []byte("draft"))}))
	p.uploaded("2 files uploaded")
	p.settle()
	p.local(local, "2026/june/sheet.csv", []byte("1,2\n"))
	p.drop(filepath.Join(local, "2026"), p.local(local, "notes.md", []byte(notes)))
	p.respond("Replace")
	p.uploaded("2 files uploaded")
	p.holds(dir+"/notes.md", []byte(notes))
	p.waitFor(`tr[data-key="2026/"] [data-label=Size]`, "4\u00a0B")
	p.download("survey.tar", p.large)

	// A key that is no path is uploaded, too.
	p.visit("#bucket?path=" + dir + "&prefix=odd//")
	p.drop(filepath.Join(local, "notes.md"))
	p.uploaded("1 file uploaded")
	p.download("notes.md", []byte(notes))

	p.visit("#bucket?path=" + dir)
	for _, row := range []string{"2026/", markup, "odd/"} {
		p.click(".listing", "Select "+row)
	}
	p.waitFor(".selection", "3 selected")
	inspect("bucket")
	p.click(".selection", "Download")
	want := map[string]string{"2026/june/sheet.csv": "1,2\n", markup: "markup", "odd/%2F/%2E%2E/up": "up", "odd/%2F/notes.md": notes}
	if got := p.unpack(p.downloaded(name + ".zip")); !maps.Equal(got, want) {
		p.t.Errorf("the archive has %q", got)
	}

	// Rights change after the page has asked for them, so some of a selection fails.
	deny := fmt.Sprintf(`{"Statement":[{"Effect":"Deny","Principal":"*","Action":["s3:GetObject","s3:PutObject","s3:DeleteObject"],"Resource":"arn:aws:s3:::%s/notes.md"}]}`, name)
	p.must(admin.New(p.cluster).SetBucketAccess(ctx, dir, "policy", deny))
	p.click(".selection", "Select all")
	p.waitFor(".selection", "6 selected")
	p.click(".selection", "Download")
	p.jobEnded("is not downloaded", "notes.md")
	p.setMayFail(p.mayAsk)
	p.click(".selection", "Delete")
	p.respond("Delete")
	p.waitFor(".job[data-done]", "")
	inspect("failure")
	p.jobEnded("6 objects deleted, 1 not", "notes.md")
	p.setMayFail(nil)
	p.waitForTexts(".entry bdi", "notes.md")
	p.waitForTexts(".objects :is(button, input)")

	p.drop(filepath.Join(local, "notes.md"), p.local(local, "other.txt", []byte("x")))
	p.waitForTexts(".uploads .failures bdi", "notes.md")
	p.uploaded("1 file uploaded, 1 not")
	if eval[bool](p.Tab, `'ran' in window`) {
		p.t.Error("a key has run as a script")
	}
}

func (p *person) worksWithVersions(name string, inspect func(string)) {
	const key = "lease.txt"
	ctx, dir := p.t.Context(), "/s3/"+name
	bucket, until := p.cluster.Bucket(dir), time.Now().Add(30*24*time.Hour)
	p.must(p.cluster.MkdirAll(ctx, dir))
	p.must(bucket.SetVersioning(ctx, true))
	p.must(bucket.SetObjectLock(ctx, client.DefaultRetention{}))
	compliance := p.put(bucket, key, "signed", client.ObjectLock{Mode: client.Compliance, Until: until})
	held := p.put(bucket, key, "disputed", client.ObjectLock{Hold: true})
	governed := p.put(bucket, key, "amended", client.ObjectLock{Mode: client.Governance, Until: until})
	draft := p.put(bucket, key, "a draft", client.ObjectLock{})

	p.visit("#bucket?path=" + dir)
	p.click(".listing", "Delete "+key)
	p.waitFor("dialog", "delete marker")
	p.respond("Delete")
	p.jobEnded("1 object deleted")
	p.click("main", "Show deleted")
	p.click(".listing", key)
	p.waitFor("td", "delete marker")
	marker := eval[string](p.Tab, `document.querySelector('tbody tr').dataset.key`)
	p.waitForTexts("td [aria-label^=Delete]", "Delete version "+marker, "Delete version "+draft, "Delete version "+governed)
	inspect("object")

	p.click("main", "Download version "+compliance)
	if got := p.downloaded(key); string(got) != "signed" {
		p.t.Errorf("the first version came as %q", got)
	}
	p.click("main", "Select version "+marker)
	p.click("main", "Select version "+draft)
	p.click(".selection", "Delete")
	p.respond("Delete permanently")
	p.jobEnded("2 versions deleted")
	p.holds(dir+"/"+key, []byte("amended"))
	p.click("main", "Delete version "+governed)
	p.respond("Bypass the retention and delete")
	p.jobEnded("1 version deleted")
	p.waitForTexts("td code", held, compliance)
}

func (p *person) isOfferedOnlyReading(reader, name string) {
	p.click("header", "Log out")
	p.enter(reader)
	p.WaitForState("connected")
	const controls = ".view :is(button, input)"
	p.visit("#buckets")
	p.waitForTexts(controls, "Other directory")
	p.visit("#bucket?path=/s3/" + name)
	p.click(".selection", "Select all")
	p.waitForTexts(".view button", "Download all", "Show deleted", "Download", "Share lease.txt", "Download lease.txt")
	p.click(".listing", "lease.txt")
	p.waitFor("td", "legal hold")
	for _, control := range p.texts(controls) {
		if control != "Share" && !strings.HasPrefix(control, "Download version") {
			p.t.Errorf("a reader is offered %q", control)
		}
	}
	p.visit("#files?path=/s3/" + name)
	p.waitForTexts(".view button", "Download folder", "Search below", "Share lease.txt", "Download lease.txt")
}
