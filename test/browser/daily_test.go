//go:build linux

package browser

import (
	"crypto/tls"
	"fmt"
	"io"
	"maps"
	"net/http"
	"path"
	"path/filepath"
	"strings"
	"testing"

	"github.com/chromedp/chromedp"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/test/testbed/faults"
)

const (
	mostClicks = 5 // of a job, from the page that follows the login
	region     = "eu-west-1"
)

// worker does the daily jobs in a home directory and a bucket, which both have her name.
type worker struct {
	*person
	name    string
	isAdmin bool
	clicks  int
}

// TestDailyJobs does each as an admin, and as a person who may not see the status of the cluster.
func TestDailyJobs(t *testing.T) {
	takeTurn(t)
	bed := faults.New(t, faults.Options{Servers: make([]faults.Server, 3)})
	output, err := bed.Command("admin", "config", "set", "s3-region", region).CombinedOutput()
	if err != nil {
		t.Fatalf("%v: %s", err, output)
	}
	p := &person{Tab: Open(t, bed), cluster: bed.Client()}
	p.must(p.cluster.MkdirAll(t.Context(), "/home/ops"))
	p.must(p.cluster.MkdirAll(t.Context(), "/s3/ops"))

	alice := &worker{person: p, name: "alice"}
	p.LogIn("s1", bed.Key("alice", "write:/home/alice"))
	alice.do([]step{
		{"meets no missing grant", alice.meetsNoMissingGrant}, {"uploads a folder", alice.uploadsFolder}, {"downloads a folder", alice.downloadsFolder},
		{"meets her quota", alice.meetsQuota}, {"sees who uses the space", alice.seesUsage},
	})
	p.click("header", "Log out")
	alice.name = "team"
	p.enter(bed.Key("lead", "write:/home/alice", "own:/s3/team", "read:/s3/ops"))
	alice.do(alice.bucketJobs())

	ops := &worker{person: p, name: "ops", isAdmin: true}
	p.click("header", "Log out")
	p.enter(bed.Key("ops", "admin"))
	ops.do([]step{{"uploads a folder", ops.uploadsFolder}, {"downloads a folder", ops.downloadsFolder}, {"sees who uses the space", ops.seesUsage}})
	ops.do(ops.bucketJobs())
}

func (w *worker) bucketJobs() []step {
	return []step{
		{"uploads a folder to a bucket", w.uploadsToBucket}, {"downloads a folder of a bucket", w.downloadsFromBucket}, {"shares", w.shares},
		{"makes a key for an application", w.makesApplicationKey}, {"is refused a key", w.isRefusedKey},
		{"publishes the bucket", w.publishes}, {"makes it private", w.conceals}, {"deletes the bucket", w.deletesBucket},
	}
}

func (w *worker) do(jobs []step) {
	w.waitFor(".who", "")
	for _, job := range jobs {
		w.t.Log(w.name, job.name)
		w.visit("#home") // no view has this name, so it leads to the first one
		w.clicks = 0
		if job.do(); w.clicks > mostClicks {
			w.t.Errorf("%s %s with %d clicks", w.name, job.name, w.clicks)
		}
	}
}

// press clicks on each label in turn, and counts the clicks.
func (w *worker) press(labels ...string) {
	w.t.Helper()
	for _, label := range labels {
		within := "body"
		if eval[bool](w.Tab, `!!document.querySelector('dialog')`) {
			within = "dialog"
		}
		w.click(within, label)
		w.clicks++
		w.settle()
	}
}

// look inspects what the admin sees. The other views differ little, and each inspection takes a second.
func (w *worker) look(name string) {
	if w.isAdmin {
		w.inspect(name)
	}
}

func (w *worker) openHome() {
	if w.isAdmin {
		w.press("Files", "home", w.name)
	}
	w.waitFor(".crumbs [aria-current]", w.name)
}

// value returns the text in a field of the dialog.
func (b *Tab) value(field string) string {
	b.t.Helper()
	b.waitFor("dialog [name="+field+"]", "")
	return eval[string](b, `document.querySelector(%s).value`, "dialog [name="+field+"]")
}

// fetches sends the request to the gateway of s1, whichever host the link names.
func (b *Tab) fetches(link string, status int, text string) {
	b.t.Helper()
	request, err := http.NewRequestWithContext(b.t.Context(), http.MethodGet, link, nil)
	b.must(err)
	request.URL.Host = hostPort(b.bed.S3URL("s1"))
	transport := &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true}, DisableKeepAlives: true} // each bed has a CA of its own
	response, err := transport.RoundTrip(request)
	b.must(err)
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if b.must(err); response.StatusCode != status || !strings.Contains(string(body), text) {
		b.t.Errorf("%s gives %d %s; want %d with %q", link, response.StatusCode, body, status, text)
	}
}

var survey = map[string]string{"survey/index.txt": "two sheets", "survey/north/n01.csv": "1,2\n", "survey/north/n02.csv": "3,4\n"}

// chooseFolder stands in for the button and the browser's own dialog.
func (w *worker) chooseFolder(files map[string]string) {
	dir, top := w.t.TempDir(), ""
	for name, content := range files {
		w.local(dir, name, []byte(content))
		top, _, _ = strings.Cut(name, "/")
	}
	w.waitFor("button", "Upload folder")
	w.settle() // the chooser is drawn anew when a button appears in front of it
	w.clicks++
	run(w.Tab, chromedp.SetUploadFiles(chromedp.CSS("#folder-chooser"), []string{filepath.Join(dir, top)}))
}

func (w *worker) getsArchive(name string, want map[string]string) {
	w.t.Helper()
	if got := w.unpack(w.downloaded(name)); !maps.Equal(got, want) {
		w.t.Errorf("%s has %q", name, got)
	}
}

func (w *worker) meetsNoMissingGrant() {
	w.setMayFail(w.mayAsk) // the policy of /
	for _, view := range []string{"files", "trash", "buckets", "quotas", "storage", "credentials"} {
		w.visit("#" + view)
		if text := eval[string](w.Tab, `document.querySelector('main').innerText`); strings.Contains(text, "grant") || len(w.texts("main [role=alert]")) > 0 {
			w.t.Errorf("%s says: %s", view, text)
		}
	}
	w.inspect("colleague")
	w.setMayFail(nil)
}

func (w *worker) uploadsFolder() {
	w.openHome()
	w.chooseFolder(survey)
	w.uploaded("3 files uploaded")
	w.holds("/home/"+w.name+"/survey/north/n02.csv", []byte("3,4\n"))
}

func (w *worker) downloadsFolder() {
	w.must(w.cluster.MkdirAll(w.t.Context(), "/home/"+w.name+"/survey/south"))
	w.openHome()
	w.press("Download survey")
	want := maps.Clone(survey)
	want["survey/north/"], want["survey/south/"] = "", ""
	w.getsArchive("survey.zip", want)
}

// meetsQuota gets a part of a folder in, and the rest after the quota is raised.
func (w *worker) meetsQuota() {
	ctx, home := w.t.Context(), "/home/"+w.name
	w.must(w.cluster.SetQuota(ctx, home, client.Quota{Bytes: 1 << 20}))
	files := maps.Clone(survey)
	files["survey/north/scan.tif"] = strings.Repeat("0123456789", 900_000)
	for i := range 20 { // they make the page longer than the screen
		w.must(w.cluster.MkdirAll(ctx, fmt.Sprint(home, "/sheet", i)))
	}
	w.setMayFail(w.mayAsk)
	w.openHome()
	w.chooseFolder(files)
	w.waitFor("dialog", "exists")
	w.inspect("replace")
	w.press("Skip all")
	w.waitFor(".uploads[data-done]", "0 files uploaded, 3 skipped, 1 not")
	w.waitFor(".uploads .failures", home+"/survey/north/scan.tifThe quota of "+home+" is 1.0\u00a0MiB, and this needs 8.6\u00a0MiB.")
	w.settle()
	w.inspect("over-quota")
	if covered := eval[[]string](w.Tab, `[...document.querySelectorAll('button')].filter(b => !b.matches('.skip')).filter(b => {
		b.scrollIntoView({block: 'nearest'});
		const box = b.getBoundingClientRect();
		return !b.contains(document.elementFromPoint(box.x + box.width / 2, box.y + box.height / 2));
	}).map(b => b.ariaLabel ?? b.textContent)`); len(covered) > 0 {
		w.t.Errorf("the notice covers %q", covered)
	}
	w.setMayFail(nil)
	w.must(w.cluster.SetQuota(ctx, home, client.Quota{Bytes: 20 << 20}))
	w.press("Try again")
	w.uploaded("1 file uploaded, 3 skipped")
	w.holds(home+"/survey/north/scan.tif", []byte(files["survey/north/scan.tif"]))
	for i := range 20 {
		w.must(w.cluster.RemoveAll(ctx, fmt.Sprint(home, "/sheet", i)))
	}
}

func (w *worker) seesUsage() {
	ctx, home := w.t.Context(), "/home/"+w.name
	for name, mebibytes := range map[string]int{"archive/2025.tar": 1, "draft.tar": 2, "old/junk.tar": 3} {
		_, err := w.cluster.Upload(ctx, home+"/"+name, strings.NewReader(strings.Repeat("x", mebibytes<<20)), client.UploadOptions{})
		w.must(err)
	}
	w.must(w.cluster.Delete(ctx, home+"/old", client.DeleteOptions{Recursive: true}))
	w.press("Storage")
	rows, together := []string{"survey", "archive"}, []string{"8.6 MiB", "1.0 MiB", "5.0 MiB", "14.6 MiB"}
	if w.isAdmin {
		w.press("home")
		rows, together = []string{"alice", "ops"}, []string{"14.6 MiB", "6.0 MiB", "20.6 MiB"}
	}
	w.waitForTexts(".entry bdi", rows...)
	for i := range together {
		together[i] = strings.ReplaceAll(together[i], " MiB", "\u00a0MiB")
	}
	w.waitForTexts("[data-label=Together]", together...)
	w.waitFor("[data-label=Quota]", "11.6\u00a0MiB of 20.0\u00a0MiB") // the trash does not count
	if !w.isAdmin {
		w.inspect("own-usage")
	}
	w.look("quotas")
}

func (w *worker) uploadsToBucket() {
	w.press("Buckets", w.name)
	w.chooseFolder(survey)
	w.uploaded("3 files uploaded")
	w.chooseFolder(survey)
	w.waitFor("dialog", "exists")
	w.press("Replace all")
	w.uploaded("3 files uploaded")
	w.holds("/s3/"+w.name+"/survey/north/n02.csv", []byte("3,4\n"))
}

func (w *worker) downloadsFromBucket() {
	w.press("Buckets", w.name, "survey/", "Download folder")
	w.getsArchive("survey.zip", survey)
}

func (w *worker) shares() {
	w.put(w.cluster.Bucket("/s3/"+w.name), "map.png", "a map", client.ObjectLock{})
	w.press("Buckets", w.name, "Share map.png")
	w.waitFor("dialog [name=link]", "X-Amz-Expires=86400")
	w.press("7 days")
	w.waitFor("dialog [name=link]", "X-Amz-Expires=604800")
	w.look("share")
	w.press("Copy: Link")
	w.waitFor("dialog button", "Copied")
	link := w.value("link")
	if !strings.HasPrefix(link, w.bed.S3URL("s1")) || !strings.Contains(link, region) {
		w.t.Errorf("the link is %s", link)
	}
	w.fetches(link, http.StatusOK, "a map")
	w.respond("Done")
}

func (w *worker) makesApplicationKey() {
	w.press("Keys", "Key for an application")
	w.fill("dialog [name=id]", w.name+"-shop")
	w.press(w.name)
	if w.isAdmin {
		w.press("30 days")
	}
	w.look("application")
	w.press("Create the key")
	endpoint, signedFor, access, secret := w.value("endpoint"), w.value("region"), w.value("access"), w.value("secret")
	if len(secret) != 40 || signedFor != region || endpoint != w.bed.S3URL("s1") {
		w.t.Errorf("the secret has %d characters, for %s at %s", len(secret), signedFor, endpoint)
	}
	w.look("application-key")
	w.respond("Done")
	w.waitFor(fmt.Sprintf(`tr[data-key="%s-shop"] .chip`, w.name), "write:/s3/"+w.name)
	if w.isAdmin {
		w.waitFor(row(w.name+"-shop"), access+"expires 2")
		return
	}
	shown, err := w.bed.Command("admin", "key", "show", access, "--s3", "--short").Output()
	if w.must(err); !strings.Contains(string(shown), "AWS_SECRET_ACCESS_KEY="+secret+"\n") {
		w.t.Errorf("%s has another secret", access)
	}
}

func (w *worker) isRefusedKey() {
	w.setMayFail(w.mayAsk)
	defer w.setMayFail(nil)
	if w.isAdmin {
		w.press("Keys", "New key")
		w.isRefused("write:/s3/app for a bucket", "Create the key", "id", "app", "grants", "write:app")
		return
	}
	const policy = `{"Statement":[{"Effect":"Deny","Principal":"*","Action":"s3:GetObject","Resource":"arn:aws:s3:::ops/private/*"}]}`
	w.must(admin.New(w.cluster).SetBucketAccess(w.t.Context(), "/s3/ops", "policy", policy))
	w.press("Buckets", "ops") // which she may only read
	w.waitForTexts(".view .tools button")
	if text := eval[string](w.Tab, `document.querySelector('main').innerText`); strings.Contains(text, "grant") {
		w.t.Errorf("the bucket says: %s", text)
	}
	w.press("Keys", "Key for an application")
	w.waitForTexts("dialog label:has([name=bucket])", "team")
	w.press("Cancel")
}

func (w *worker) publishes() {
	w.press("Buckets", w.name, "Make public", "Make it public")
	address := w.value("address")
	w.look("public")
	w.respond("Done")
	w.fetches(address+"map.png", http.StatusOK, "a map")
	w.waitFor(".minor .badge", "public")
	w.look("published")
}

func (w *worker) conceals() {
	w.press("Buckets", w.name+"public", "Make private", "Make it private")
	w.done("is private")
	w.fetches(w.bed.S3URL("s1")+"/"+w.name+"/map.png", http.StatusForbidden, "")
}

func (w *worker) deletesBucket() {
	dir := path.Join("/s3", w.name)
	w.setMayFail(w.mayAsk)
	defer w.setMayFail(nil)
	w.press("Buckets", w.name, "Delete bucket", "Delete the bucket")
	w.waitFor("dialog", "is not empty")
	w.holds(dir+"/map.png", []byte("a map"))
	w.press("Move it all to the trash")
	w.done("in the trash")
	w.waitFor("h1", "Buckets")
	if _, err := w.cluster.Stat(w.t.Context(), dir); client.CodeOf(err) != client.ErrNotFound {
		w.t.Errorf("%s is not gone: %v", dir, err)
	}
}
