//go:build linux

package browser

import (
	"strings"
	"testing"
	"time"

	"github.com/chromedp/chromedp"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/health"
	"github.com/dfs-go/dfs-go/test/testbed/faults"
)

func TestThePageWarnsAsTheCommandsDo(t *testing.T) {
	takeTurn(t)
	bed := faults.New(t, faults.Options{Servers: make([]faults.Server, 3)})
	p := &person{Tab: Open(t, bed), cluster: bed.Client(), key: bed.Key("ops", "admin")}
	p.LogIn("s1", p.key)
	perform(t, []step{
		{"takes a setting back", p.takesSettingBack}, {"finds a public bucket", p.findsPublicBucket},
		{"looks for an off-site copy", p.looksForOffsiteCopy}, {"is alarmed on a phone", p.isAlarmedOnPhone},
	})
}

func (p *person) takesSettingBack() {
	p.visit("#settings")
	p.click(row("trash-expiry"), "Change")
	p.respond("Set it", "value", "1m")
	p.waitFor("dialog", "longer than 1 minute is deleted for good")
	p.inspect("loss")
	p.respond("Change it")
	p.done("trash-expiry is 1 minute")
	p.waitFor(row("trash-expiry"), "24 hours still applies to what was stored before")
	p.inspect("spared")
	p.visit("#overview")
	if finding := p.WaitForCause(string(health.SettingSpared)); len(finding.Commands) != 1 || finding.Commands[0] != "dfs admin config set trash-expiry 1d" {
		p.t.Errorf("the way back is %q", finding.Advice)
	}
	p.visit("#settings")
	p.click(row("trash-expiry"), "Take back")
	p.done("trash-expiry is 24 hours")
	p.waitForTexts(row("trash-expiry")+" [data-label=Value]", "24 hours")
}

func (p *person) findsPublicBucket() {
	for _, name := range []string{"private", "reports"} {
		p.must(p.cluster.MkdirAll(p.t.Context(), "/s3/"+name))
	}
	p.visit("#bucket?path=/s3/reports")
	p.click("main", "Edit the policy")
	p.respond("Save the policy", "policy", publicPolicy)
	p.done("saved")
	p.waitFor("dd", "lets in everybody")
	p.visit("#buckets")
	p.waitForTexts(".entry:has(.badge) bdi", "reports")
	p.inspect("public")
}

func (p *person) looksForOffsiteCopy() {
	p.visit("#overview")
	p.waitFor(".tiles", "No off-site copy of file data")
	for _, copied := range [][2]string{{"/s3", "Off-site copy of some directories only"}, {"/", " old"}} {
		report := client.OffsiteReport{Target: "s3://far/away", Point: "first", Taken: time.Now().Add(-time.Hour)}
		p.must(p.cluster.ReportOffsite(p.t.Context(), copied[0], report))
		p.waitFor(".tiles a", copied[1])
	}
	p.inspect("offsite")
}

func (p *person) isAlarmedOnPhone() {
	p.MayFail(p.bed.Servers()...)
	p.bed.Kill("s3")
	p.WaitForCause(string(health.NameNodeDown))
	run(p.Tab, chromedp.EmulateViewport(390, 800))
	shown := eval[[]string](p.Tab, `[document.querySelector('#headline .reason').innerText, document.querySelector('#headline').innerText + document.querySelector('.findings').innerText]`)
	if count := strings.Count(shown[1], shown[0]); count != 1 {
		p.t.Errorf("%q is shown %d times", shown[0], count)
	}
	if !eval[bool](p.Tab, `scrollTo(0, 0), document.querySelector('.findings .advice').getBoundingClientRect().bottom < innerHeight`) {
		p.t.Error("the first advice is not on the first screen")
	}
	p.inspect("alarm")
}
