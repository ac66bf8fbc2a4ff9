//go:build linux

package browser

import (
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/test/testbed/faults"
)

// scene is a step that needs no other one, and is a subtest.
type scene struct {
	name string
	play func(*person)
}

// playScenes gives each scene a tab, logged in as the only admin of one server.
func playScenes(t *testing.T, scenes []scene) {
	takeTurn(t)
	bed := faults.New(t, faults.Options{Servers: make([]faults.Server, 1)})
	key, cluster := bed.Key("ops", "admin"), bed.Client()
	_, err := admin.New(cluster).RemoveKey(t.Context(), "admin", false)
	must(t, err)
	for _, s := range scenes {
		t.Run(s.name, func(t *testing.T) {
			p := &person{Tab: Open(t, bed), cluster: cluster, key: key}
			p.LogIn("s1", key)
			s.play(p)
		})
	}
}

func TestThePagesTellTheTruthAboutSafety(t *testing.T) {
	playScenes(t, []scene{
		{"protection", (*person).findsWhatCopiesLack}, {"renewal", (*person).renewsApplicationKey},
		{"suspended", (*person).restoresWhileSuspended}, {"lockout", (*person).cannotLockHerselfOut},
	})
}

// dfs runs a command as the operator, and returns what it prints.
func (p *person) dfs(args ...string) string {
	p.t.Helper()
	output, err := p.bed.Command(args...).CombinedOutput()
	if _, exited := err.(*exec.ExitError); err != nil && !(exited && args[0] == "status") { // its exit code is the state
		p.t.Fatalf("dfs %q: %v: %s", args, err, output)
	}
	return string(output)
}

// bucketWith makes a bucket whose objects hold their keys.
func (p *person) bucketWith(name string, keys ...string) client.Bucket {
	p.t.Helper()
	p.must(p.cluster.MkdirAll(p.t.Context(), "/s3/"+name))
	bucket := p.cluster.Bucket("/s3/" + name)
	for _, key := range keys {
		p.put(bucket, key, key, client.ObjectLock{})
	}
	return bucket
}

func (p *person) findsWhatCopiesLack() {
	const gaps = `[data-key="Not protected"] `
	target := p.t.TempDir()
	lacks := func(buckets ...string) {
		p.t.Helper()
		p.visit("#overview")
		p.visit("#protection")
		got := p.texts(gaps + `tr:has([data-label="Off-site copy"] [data-tone=bad]) a`)
		if !slices.Equal(got, buckets) {
			p.t.Errorf("the page says that the copy lacks %q, want %q", got, buckets)
		}
		if status := p.dfs("status"); strings.Contains(status, "lacks all or part of "+strings.Join(buckets, ", ")) != (buckets != nil) {
			p.t.Errorf("the copy lacks %q, and the status says:\n%s", buckets, status)
		}
	}
	p.must(p.cluster.RemoveAll(p.t.Context(), "/s3/data")) // the server has made it
	p.bucketWith("invoices", "a.pdf")
	p.bucketWith("photos", "a.jpg", "b.raw")
	p.dfs("offsite", "run", "/", target, "--exclude", "/s3/")
	lacks("/s3/invoices", "/s3/photos")
	p.dfs("offsite", "run", "/", target, "--exclude", "*.raw")
	lacks("/s3/photos")
	p.dfs("offsite", "run", "/", target)
	lacks()
	p.must(p.cluster.RemoveAll(p.t.Context(), "/s3/invoices"))
	p.bucketWith("invoices")
	p.bucketWith("later")
	p.waitForTexts(gaps+`tr:has([data-label="Off-site copy"] [data-tone=bad]) a`, "/s3/invoices", "/s3/later") // on the page that is open
	lacks("/s3/invoices", "/s3/later")
	p.inspect("protection")
}

// reads fails unless an access key pair, written as ID:SECRET, gets that status for an object.
func (p *person) reads(pair, object, status string) {
	p.t.Helper()
	got, err := exec.Command("curl", "--silent", "--insecure", "--noproxy", "*", "--output", "/dev/null", "--write-out", "%{http_code}", "--user", pair,
		"--aws-sigv4", "aws:amz:us-east-1:s3", "--header", "x-amz-content-sha256: UNSIGNED-PAYLOAD", p.bed.S3URL("s1")+object).Output()
	if p.must(err); string(got) != status {
		p.t.Fatalf("the pair gets %s for %s, want %s", got, object, status)
	}
}

func (p *person) renewsApplicationKey() {
	shownPair := func() string {
		pair := p.value("access") + ":" + p.value("secret")
		p.respond("Done")
		p.reads(pair, "/shop/price", "200")
		return pair
	}
	p.bucketWith("shop", "price")
	p.visit("#bucket?path=/s3/shop")
	p.click("main", "Key for an application")
	p.click("dialog", "30 days")
	p.respond("Create the key", "id", "till")
	leaked := shownPair()

	p.visit("#keys")
	p.click(row("till"), "Renew")
	p.inspect("renew")
	p.respond("Renew")
	p.reads(leaked, "/shop/price", "403")
	p.waitFor("dialog", "They expire at")
	shownPair()
	p.waitFor(row("till"), "expires 2")
	if offered := p.texts(row("till") + " .actions button"); slices.Contains(offered, "S3 credentials") {
		p.t.Errorf("the key offers %q", offered)
	}
	if rows := p.texts("tbody tr"); len(slices.DeleteFunc(rows, func(text string) bool { return !strings.Contains(text, "till-until-") })) != 1 ||
		!strings.Contains(p.texts(row("till"))[0], "till-until-") {
		p.t.Error("the pair must be shown with its key only, which would lose its expiry without it")
	}
	p.inspect("expiring")
}

func (p *person) restoresWhileSuspended() {
	ctx, bucket := p.t.Context(), p.bucketWith("drafts")
	p.must(bucket.SetVersioning(ctx, true))
	first := p.put(bucket, "plan", "the first", client.ObjectLock{})
	p.must(bucket.SetVersioning(ctx, false))
	p.put(bucket, "plan", "the only copy", client.ObjectLock{})
	if output, err := p.bed.Command("versions", "restore", "/s3/drafts/plan").CombinedOutput(); err == nil {
		p.t.Errorf("the command has destroyed the current content: %s", output)
		p.put(bucket, "plan", "the only copy", client.ObjectLock{})
	}

	p.visit("#object?path=/s3/drafts&key=plan")
	if written := p.texts("[data-label=Written]"); strings.Count(written[0], ":") != 2 {
		p.t.Errorf("the times lack seconds: %q", written)
	}
	p.click(row(first), "Restore")
	p.dialogSays("the current content of", "will be lost permanently")
	p.inspect("restore-suspended")
	p.holds("/s3/drafts/plan", []byte("the only copy"))
	p.respond("Replace permanently")
	p.holds("/s3/drafts/plan", []byte("the first"))
}

// dialogSays waits for a dialog, which must have all these texts at once.
func (p *person) dialogSays(texts ...string) {
	p.t.Helper()
	p.waitFor("dialog", "")
	shown := p.texts("dialog")[0]
	for _, text := range texts {
		if !strings.Contains(shown, text) {
			p.t.Fatalf("the dialog lacks %q: %s", text, shown)
		}
	}
}

func (p *person) cannotLockHerselfOut() {
	p.bucketWith("scratch")
	p.bed.Key("builder", "write:/s3/scratch/out")
	p.bed.Key("neighbour", "write:/s3/scratch2")
	p.visit("#keys")
	if offered, want := p.texts(row("ops")+" button"), []string{"Grant", "S3 credentials", "Renew"}; !slices.Equal(offered, want) {
		p.t.Errorf("the last admin key is offered %q, want %q", offered, want)
	}
	p.visit("#bucket?path=/s3/scratch")
	p.click("main", "Delete bucket")
	p.dialogSays("a new bucket of this name: builder.")
	p.inspect("delete-bucket")
}
