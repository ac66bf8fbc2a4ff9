//go:build linux

package browser

import (
	"bytes"
	"crypto/rand"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/chromedp/chromedp"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/health"
	"github.com/dfs-go/dfs-go/test/testbed/faults"
)

// person sits before one page, which is never loaded again.
type person struct {
	*Tab
	cluster *client.Client
	key     string
	large   []byte // three chunks
}

func TestAPersonAtThePage(t *testing.T) {
	takeTurn(t)
	bed := faults.New(t, faults.Options{NameNodes: 3, DataNodes: 4, NameNodeFlags: []string{"-heartbeat", "1s", "-suspect-after", "4s", "-down-after", "8s"}})
	p := &person{Tab: Open(t, bed), cluster: bed.Client(), key: bed.Key("ops", "admin"), large: []byte(strings.Repeat(rand.Text(), 350_000))}
	p.must(p.cluster.MkdirAll(t.Context(), "/projects/atlas"))
	perform(t, []step{
		{"logs in", p.logsIn}, {"moves files", p.movesFiles}, {"tidies up", p.tidiesUp}, {"meets hostile names", p.meetsHostileNames},
		{"makes a key and a quota", p.makesKeyAndQuota}, {"protects a bucket", p.protectsBucket}, {"handles access keys", p.handlesAccessKeys},
		{"sets a storage policy", p.setsStoragePolicy}, {"loses a DataNode", p.losesDataNode}, {"looks at every view", p.looksAround},
		{"loses NameNodes", p.losesNameNodes},
	})
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.loads != 0 {
		t.Errorf("the page was loaded %d times more", p.loads)
	}
}

func (p *person) logsIn() {
	run(p.Tab, chromedp.Navigate(p.origin(p.bed.Leader())+"/"))
	p.waitFor("h1", "Log in")
	p.mu.Lock()
	p.loads = 0
	p.mu.Unlock()
	p.inspect("login")
	p.enter("dfs-secret-1-pasted-by-mistake")
	p.waitFor("[role=alert]", "That is not a key")
	p.enter(p.key)
	p.WaitForState("healthy")

	// The keyboard alone leads to another view, and the news do not take the focus away.
	for range 20 {
		if run(p.Tab, chromedp.KeyEvent("\t")); eval[string](p.Tab, `document.activeElement.textContent`) == "Files" {
			break
		}
	}
	before := eval[string](p.Tab, `document.querySelector('.through').textContent`)
	p.waitUntil("news", func() bool { return eval[string](p.Tab, `document.querySelector('.through').textContent`) != before })
	run(p.Tab, chromedp.KeyEvent("\r"))
	p.waitFor("h1:focus", "Files")
}

func (p *person) local(dir, name string, content []byte) string {
	name = filepath.Join(dir, name)
	p.must(os.MkdirAll(filepath.Dir(name), 0o700))
	p.must(os.WriteFile(name, content, 0o600))
	return name
}

func (p *person) holds(path string, want []byte) {
	p.t.Helper()
	var got bytes.Buffer
	if _, err := p.cluster.Download(p.t.Context(), path, &got, client.DownloadOptions{}); err != nil || !bytes.Equal(got.Bytes(), want) {
		p.t.Fatalf("%s has %d bytes, and not the %d that were sent: %v", path, got.Len(), len(want), err)
	}
}

func (p *person) uploaded(text string) {
	p.t.Helper()
	p.waitFor(".uploads[data-done]", text)
	p.click(".uploads", "Dismiss the uploads")
}

const notes = "# Atlas\n\nThe survey of the northern sheets is complete.\n\n- 412 tiles scanned at 600 dpi\n- 9 tiles to be scanned again\n"

func (p *person) movesFiles() {
	p.click(".listing", "projects")
	p.click(".listing", "atlas")
	p.waitFor(".crumbs [aria-current]", "atlas")
	p.settle()
	dir := p.t.TempDir()
	run(p.Tab, chromedp.SetUploadFiles(chromedp.CSS("#chooser"), []string{p.local(dir, "survey.tar", p.large), p.local(dir, "notes.md", []byte("draft"))}))
	p.uploaded("2 files uploaded")
	p.holds("/projects/atlas/survey.tar", p.large)
	p.download("survey.tar", p.large)

	p.local(dir, "tiles/north/n01.csv", []byte("1,2\n"))
	p.drop(filepath.Join(dir, "tiles"), p.local(dir, "notes.md", []byte(notes)), p.local(dir, "old.log", nil))
	p.respond("Replace")
	p.uploaded("3 files uploaded")
	p.holds("/projects/atlas/tiles/north/n01.csv", []byte("1,2\n"))
	p.holds("/projects/atlas/notes.md", []byte(notes))

	p.fill(".search input", "N01")
	run(p.Tab, chromedp.KeyEvent("\r"))
	p.click(".listing", "tiles/north/n01.csv")
	p.waitFor("pre.preview", "1,2")
	p.waitFor("td .badge", "dn")
}

func (p *person) tidiesUp() {
	p.visit("#snapshots?path=/projects/atlas")
	p.click("main", "Take a snapshot")
	p.respond("Take it", "name", "before-cleanup")
	p.click("main", "Back to the files")
	p.settle()
	p.click("main", "New directory")
	p.respond("Create", "name", "reports")
	p.waitFor(".entry", "reports")
	p.click(".listing", "Rename notes.md")
	p.respond("Rename", "to", "README.md")
	for _, name := range []string{"README.md", "old.log"} {
		p.click(".listing", "Move "+name+" to the trash")
		p.respond("Move to the trash")
		p.waitUntil(name+" to go", func() bool { return !slices.Contains(p.names(), name) })
	}
	p.click("nav", "Trash")
	p.click(".trash tbody tr:last-child", "Restore")
	p.respond("Restore")
	p.click(".toast", "Dismiss")
	p.holds("/projects/atlas/README.md", []byte(notes))
	p.visit("#snapshots?path=/projects/atlas")
	p.click("main", "before-cleanup")
	p.download("notes.md", []byte(notes))
}

func (p *person) meetsHostileNames() {
	const script = `<script>window.ran = 1</script>`
	contents := map[string]string{
		`"double" 'single' & %41 #?+.txt`:        "a",
		`<img src=x onerror="window.ran=1">.txt`: "b",
		"🦀👩‍👩‍👧 ünï.txt":                         "c",
		strings.Repeat("W", 255):                 "d",
		"שלום עולם مرحبا.txt":                    "e",
		"gift\u202egnp.exe":                      "f",
		"page.html":                              script + `<img src="https://example.com/x">`,
		"picture.svg":                            `<svg xmlns="http://www.w3.org/2000/svg" width="90" height="90" onload="top.ran=1">` + script + `<circle cx="45" cy="45" r="40" fill="teal"/></svg>`,
	}
	const dir = `/<b onclick="x">inbox`
	for name, content := range contents {
		_, err := p.cluster.Upload(p.t.Context(), dir+"/"+name, strings.NewReader(content), client.UploadOptions{})
		p.must(err)
	}
	p.visit("#files")
	p.click(".listing", dir[1:])
	p.waitFor(".entry", "page.html")
	p.inspect("names")
	p.download("page.html", []byte(contents["page.html"]))
	for name, content := range contents {
		shown := strings.ReplaceAll(name, "\u202e", `\u202e`)
		p.click(".listing", shown)
		p.waitFor(".crumbs [aria-current]", shown)
		if name == "picture.svg" {
			p.waitUntil("the picture", func() bool { return eval[bool](p.Tab, `document.querySelector('img.preview')?.naturalWidth === 90`) })
		} else {
			p.waitFor("pre.preview", content)
		}
		p.click(".crumbs", dir[1:])
	}
	if eval[bool](p.Tab, `'ran' in window`) {
		p.t.Error("a name or a file has run as a script")
	}
}

func (p *person) makesKeyAndQuota() {
	p.visit("#quotas?path=/projects")
	p.click(`tr[data-key="/projects/atlas"]`, "Set quota")
	p.respond("Set it", "bytes", "20 MiB", "files", "1000")
	p.waitFor("td", "of 20.0\u00a0MiB")

	p.click("nav", "Keys")
	p.click("main", "New key")
	p.respond("Create the key", "id", "alice", "grants", "write:/projects/atlas\nread:/pub")
	p.waitFor("dialog [name=made]", "dfs-key-")
	alice := eval[string](p.Tab, `document.querySelector('dialog [name=made]').value`)
	p.respond("Done")
	p.waitFor(`tr[data-key="alice"]`, "") // it moves the rows below

	// Who renews their own key is logged out, and still gets the new one.
	p.MayFail(p.bed.NameNodes()...) // with the old key
	p.click(`tr[data-key="ops"]`, "Renew")
	p.respond("Renew")
	p.waitFor("h1", "Log in")
	p.waitFor("dialog [name=made]", "dfs-key-")
	p.key = eval[string](p.Tab, `document.querySelector('dialog [name=made]').value`)
	p.respond("Done")
	p.enter(p.key)
	p.WaitForState("healthy")
	p.setMayFail(nil)

	// Her key has no grant for the state of the cluster, and gets her files and no others.
	p.click("header", "Log out")
	p.enter(alice)
	p.WaitForState("connected")
	p.waitFor(".crumbs [aria-current]", "atlas")
	p.click(".crumbs", "All files")
	p.waitFor(".entry", "projects")
	if got := p.names(); !slices.Equal(got, []string{"projects"}) || eval[bool](p.Tab, `document.querySelector('header nav').textContent.includes('Servers')`) {
		p.t.Errorf("alice sees %q, or the servers", got)
	}
	_, err := admin.New(p.cluster).RenewKey(p.t.Context(), "alice", false)
	p.must(err)
	p.waitFor("h1", "Log in")
	p.enter(p.key)
	p.WaitForState("healthy")
}

func (p *person) losesDataNode() {
	p.visit("#overview")
	layout, err := p.cluster.Layout(p.t.Context(), "/projects/atlas/survey.tar")
	p.must(err)
	victim := layout.Chunks[0].Locations[0].ID
	p.bed.Kill(victim)
	p.WaitForState("repairing")
	p.waitFor("[data-cause]", victim)
	p.WaitForState("healthy")

	// With a second one gone no DataNode can take the copies, so the page holds still.
	second := layout.Chunks[0].Locations[1].ID
	p.bed.Kill(second)
	p.waitFor("[data-cause=datanode_down]", second) // an election puts the cluster at risk, too
	p.WaitForState("at_risk")
	p.waitUntil("the words of 'dfs status'", func() bool {
		status, err := admin.New(p.cluster).Status(p.t.Context())
		return err == nil && len(status.Findings) > 0 && slices.EqualFunc(p.Findings(), status.Findings, func(shown Finding, f health.Finding) bool {
			return shown.Cause == string(f.Cause) && shown.Subject == f.Subject && shown.Reason == f.Reason && slices.Equal(shown.Advice, f.Advice)
		})
	})
	p.inspect("at-risk")
	p.click("nav", "Problems")
	p.click("main", "Check all files")
	p.waitFor("td a", "survey.tar")
	p.inspect("problems")
	p.bed.Start(victim, second)
	p.WaitForState("healthy")
}

func (p *person) looksAround() {
	for _, view := range []string{
		"overview", "nodes", "charts", "events", "settings", "files?path=/projects/atlas", "file?path=/projects/atlas/README.md",
		"buckets", "keys",
	} {
		p.visit("#" + view)
		name, _, _ := strings.Cut(view, "?")
		p.inspect(name)
	}
	p.click("main", "New key")
	p.inspect("dialog")
	run(p.Tab, chromedp.KeyEvent("\x1b"))
}

func (p *person) through() string {
	host := eval[string](p.Tab, `document.querySelector('.through').dataset.through`)
	ids := p.bed.NameNodes()
	return ids[slices.IndexFunc(ids, func(id string) bool { return p.origin(id) == "https://"+host })]
}

func (p *person) losesNameNodes() {
	first := p.through()
	if p.bed.Leader() != first {
		p.must(admin.New(p.cluster).Transfer(p.t.Context(), first))
	}
	p.visit("#nodes")
	p.waitFor(fmt.Sprintf("tr[data-key=%s]", first), "leader")
	p.MayFail(first)
	p.bed.Kill(first)
	p.waitUntil("the next leader", func() bool {
		row := fmt.Sprintf("tr[data-key=%s]", p.bed.LeaderAmong(p.bed.Others(first)...))
		return eval[bool](p.Tab, `!!document.querySelector(%s)?.textContent.includes('leader')`, row)
	})
	p.waitFor(fmt.Sprintf("tr[data-key=%s]", first), "no response")

	// Files go both ways through the other member.
	p.visit("#files?path=/projects")
	p.drop(p.local(p.t.TempDir(), "after.tar", p.large))
	p.uploaded("1 file uploaded")
	p.download("after.tar", p.large)

	p.visit("#overview")
	last := p.through()
	p.MayFail(p.bed.Others(first, last)...) // without a leader the page soon tries the others
	p.bed.Kill(p.bed.Others(first, last)...)
	p.WaitForState("no_quorum")
	p.inspect("no-quorum")
	p.MayFail(p.bed.NameNodes()...)
	p.bed.Kill(last)
	p.WaitForState("unreachable")
	p.bed.Start(p.bed.NameNodes()...)
	p.WaitForState("healthy")
}
