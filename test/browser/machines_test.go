//go:build linux

package browser

import (
	"crypto/rand"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/chromedp/chromedp"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/health"
	"github.com/dfs-go/dfs-go/test/testbed/faults"
)

func TestAnAdministratorActsOnMachines(t *testing.T) {
	takeTurn(t)
	bed := faults.New(t, faults.Options{Servers: []faults.Server{{}, {}, {Env: []string{"DFS_NAMENODE_TRASH_EXPIRY=720h"}}}})
	p := &person{Tab: Open(t, bed), cluster: bed.Client(), key: bed.Key("ops", "admin")}
	p.LogIn("s1", p.key)
	p.MayFail(bed.Servers()...) // each rejection is a failed request
	perform(t, []step{
		{"finds the way", p.findsTheWay}, {"watches S3", p.watchesS3}, {"changes settings", p.changesSettings},
		{"starts maintenance", p.startsMaintenance}, {"changes disks", p.changesDisks}, {"only watches", p.onlyWatches},
		{"is refused a removal", p.isRefusedRemoval}, {"adds a server", p.addsServer}, {"removes a server", p.removesServer},
	})
}

func TestEncryptionIsShown(t *testing.T) {
	takeTurn(t)
	if probe, err := os.ReadFile("/sys/fs/ext4/features/encryption"); err != nil || !strings.Contains(string(probe), "supported") {
		t.Skip("the ext4 of this kernel cannot encrypt")
	}
	bed := faults.New(t, faults.Options{Encrypted: true, Servers: []faults.Server{{SystemDisk: faults.Disk{Kind: faults.Ext4, Size: 320 << 20}}}})
	tab := Open(t, bed)
	tab.LogIn("s1", bed.Key("watcher", "metrics"))
	tab.visit("#server?name=s1")
	tab.waitFor("[data-label=Encryption]", "fscrypt")
	tab.waitFor(".endpoints", "fscrypt")
	tab.inspect("server-encrypted")
	tab.must(admin.New(bed.Client()).RequireEncryption(t.Context()))
	tab.visit("#servers")
	tab.waitFor("[data-label=Disks]", "encrypted with fscrypt")
	tab.waitFor(".card-head", "requires encryption at rest")
}

func row(key string) string { return fmt.Sprintf("tr[data-key=%q]", key) }

// isRefused confirms a dialog, which must stay open with a reason, and cancels it.
func (p *person) isRefused(reason, confirm string, fields ...string) {
	p.t.Helper()
	p.submit(confirm, fields...)
	p.waitFor("dialog [role=alert]", reason)
	p.click("dialog", "Cancel")
}

func (p *person) dataNode(id string) health.DataNode {
	p.t.Helper()
	status, err := admin.New(p.cluster).Status(p.t.Context())
	p.must(err)
	at := slices.IndexFunc(status.DataNodes, func(n health.DataNode) bool { return n.ID == id })
	if at < 0 {
		p.t.Fatalf("the cluster has no %s", id)
	}
	return status.DataNodes[at]
}

// findsTheWay also follows the URLs of the views that are tabs.
func (p *person) findsTheWay() {
	p.must(p.cluster.MkdirAll(p.t.Context(), "/s3"))
	p.waitForTexts("header nav > *", "Cluster", "Overview", "Servers", "Activity", "Settings", "Data", "Files", "Buckets", "Storage", "Access", "Keys")
	for _, view := range [][3]string{
		{"#problems", "Overview", "Problems"}, {"#nodes", "Servers", "Nodes"}, {"#events", "Activity", "Events"},
		{"#trash", "Files", "Trash"}, {"#credentials", "Keys", "Credentials"}, {"#quotas?path=/s3", "Storage", "Usage and quotas"},
	} {
		p.visit(view[0])
		p.waitForTexts("header [aria-current], .tabs [aria-current]", view[1], view[2])
	}
	p.click(".tabs", "Policies")
	p.waitFor("[data-view=storage] .crumbs [aria-current]", "s3")
}

func (p *person) watchesS3() {
	stranger := p.bed.GatewayClient()
	hasPeak := func(title string) bool {
		return eval[bool](p.Tab, `[...document.querySelectorAll('.chart svg')].some(e => e.ariaLabel.startsWith(%s) && !/at most 0(\/s|\sms)$/.test(e.ariaLabel))`, title)
	}
	hasAllPeaks := func() bool {
		response, err := stranger.Get(p.bed.S3URL("s2") + "/private/key") // it is refused
		p.must(err)
		p.must(response.Body.Close())
		return hasPeak("S3 requests") && hasPeak("S3 errors") && hasPeak("S3 latency")
	}
	p.click("header", "Activity")
	p.waitUntil("S3 in the charts of the cluster", hasAllPeaks)
	p.inspect("charts")
	p.click("header", "Servers")
	p.click("main", "s2")
	p.waitFor(".crumbs [aria-current]", "s2")
	p.waitUntil("S3 in the charts of s2", hasAllPeaks)
	p.visit("#server?name=s3")
	p.waitFor(".legend", "4xx")
	if hasPeak("S3 requests") {
		p.t.Error("s3 shows the requests of s2")
	}
}

func (p *person) changesSettings() {
	const trash = `tr[data-key="trash-expiry"]`
	p.visit("#overview")
	p.WaitForCause(string(health.SettingDiffers))
	p.click("header", "Settings")
	p.waitFor(trash, "30 days on s3")
	p.inspect("settings")
	p.click(trash, "Change")
	p.isRefused("trash-expiry", "Set it", "value", "soon")

	p.click(trash, "Change")
	p.respond("Set it", "value", "7d")
	p.waitFor("dialog", "longer than 7 days is deleted for good")
	p.respond("Change it")
	p.done("trash-expiry is 30 days; its values still differ")
	p.click(trash, "Change")
	eval[string](p.Tab, `document.querySelector('dialog [name=override]').value = 'true'`)
	p.respond("Set it")
	p.waitFor("dialog", "from 30 days to 7 days")
	p.respond("Change it")
	p.done("trash-expiry is 7 days.")
	p.waitFor(trash+" [data-label=Source]", "cluster")

	p.click(row("backup-keep"), "Change")
	p.respond("Set it", "value", " 48 ")
	p.done("backup-keep is 48.")
	p.click(row("backup-keep"), "Unset")
	p.waitFor("dialog", "deletes all backups but the newest 24")
	p.respond("Unset it")
	p.done("backup-keep is 24.")
	p.click(row("backup-keep"), "Take back")
	p.done("backup-keep is 48.")
}

func (p *person) startsMaintenance() {
	p.visit("#server?name=s2")
	p.click("main", "Maintenance")
	p.respond("Start maintenance")
	p.done("s2 is in maintenance")
	p.WaitForCause(string(health.Maintenance))
	p.waitFor("dd", "in maintenance until")
	p.inspect("server")
	p.visit("#server?name=s3")
	if slices.ContainsFunc(p.Findings(), func(f Finding) bool { return f.Subject != "s3" }) {
		p.t.Errorf("the page of s3 has the findings %v", p.Findings())
	}
	p.visit("#server?name=s2")
	p.click("main", "End maintenance")
	p.done("has ended")
	if until := p.dataNode("s2").MaintenanceUntil; !until.IsZero() {
		p.t.Errorf("the maintenance lasts until %s", until)
	}
}

func (p *person) changesDisks() {
	old, added := p.bed.Dirs("s2")[0], p.bed.Path("disk <b>2")
	p.click(row(old), "Remove")
	p.isRefused(old, "Remove the disk") // its only one
	p.click("main", "Add a disk")
	p.isRefused(added, "Add the disk", "dir", added)

	p.must(os.Mkdir(added, 0o700))
	p.click("main", "Add a disk")
	p.respond("Add the disk", "dir", added)
	p.done("disk is in service")
	p.waitFor(row(added), "not encrypted")
	p.click(row(added), "Remove")
	p.inspect("remove-disk")
	p.respond("Remove the disk")
	p.done("removed")
	p.waitForTexts("[data-label=Directory] strong", old)
}

func (p *person) onlyWatches() {
	watcher := p.bed.Key("watcher", "metrics")
	p.click("header", "Log out")
	p.enter(watcher)
	p.waitFor("header nav", "Servers")
	for view, text := range map[string]string{"#servers": "free of", "#server?name=s2": "free of", "#settings": "trash-expiry"} {
		p.visit(view)
		p.waitFor("td", text)
		if buttons := p.texts(".view button"); len(buttons) > 0 {
			p.t.Errorf("%s offers %q to a key that may only watch", view, buttons)
		}
	}
	p.click("header", "Log out")
	p.enter(p.key)
	p.waitFor("header nav", "Servers")
}

// isRefusedRemoval tries it while there are as many servers as replicas.
func (p *person) isRefusedRemoval() {
	_, err := p.cluster.Upload(p.t.Context(), "/data", strings.NewReader(strings.Repeat(rand.Text(), 40_000)), client.UploadOptions{})
	p.must(err)
	p.visit("#server?name=s3")
	p.click("main", "Remove server")
	p.click("dialog", "Remove the server")
	p.waitFor(":is(dialog [role=alert], .failures)", "s3 cannot be emptied") // a slow rejection comes after the dialog has closed
	run(p.Tab, chromedp.KeyEvent("\x1b"))
	if service := p.dataNode("s3").Service; service != admin.InService {
		p.t.Errorf("s3 is %s", service)
	}
}

func (p *person) addsServer() {
	p.click("header", "Servers")
	p.click("main", "Add a server")
	p.isRefused("not the secret of this cluster", "Make a join token", "secret", p.key)
	p.click("main", "Add a server")
	p.inspect("add-server")
	p.respond("Make a join token", "secret", p.bed.ServerFile("s1", "secret"))
	p.waitFor("dialog [name=made]", "dfs-")
	file := p.bed.Path("token")
	p.must(os.WriteFile(file, []byte(eval[string](p.Tab, `document.querySelector('dialog [name=made]').value`)), 0o600))
	p.respond("Done")

	id := p.bed.NewServer(faults.Server{})
	p.mu.Lock()
	p.mayAsk = append(p.mayAsk, p.origin(id)+"/")
	p.mu.Unlock()
	p.MayFail(id)
	p.bed.StartServer(id, "--join-file", file, "--quiet")
	p.waitFor(row(id)+" [data-label=State]", "up")
	p.waitFor(row(id)+" [data-label=Gateways]", "S3")
	p.inspect("servers-and-tokens")

	operator := admin.New(p.cluster)
	before, err := operator.Tokens(p.t.Context())
	p.must(err)
	p.click(row(before[0].ID), "Revoke")
	p.respond("Revoke")
	p.done("token is revoked")
	if after, err := operator.Tokens(p.t.Context()); err != nil || !slices.Equal(after, before[1:]) {
		p.t.Errorf("the tokens were %v, and are %v: %v", before, after, err)
	}
}

func (p *person) removesServer() {
	_, err := admin.New(p.cluster).Drain(p.t.Context(), "s3")
	p.must(err)
	p.visit("#server?name=s3")
	p.click("main", "Return to service")
	p.done("s3 is back in service")

	p.visit("#server?name=s1")
	p.click("main", "Remove server")
	p.waitFor("dialog", "s1 has served this page")
	p.respond("Close")

	p.visit("#server?name=s2")
	p.click("main", "Remove server")
	p.respond("Remove the server")
	p.waitFor(".job", "Removing s2")
	p.inspect("removing")
	p.waitFor(".job[data-done]:not([data-failed])", "s2 is removed")
	p.waitFor(".empty", "no server of that name")
	p.bed.WaitEnded("s2")
	p.bed.Retire("s2")
	p.click("header", "Servers")
	p.waitForTexts("[data-label=Server] a", "s1", "s3", "s4")
}
