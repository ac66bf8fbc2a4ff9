//go:build linux

package browser

import (
	"slices"
	"testing"

	"github.com/dfs-go/dfs-go/test/testbed/faults"
)

// firstDay opens the page of a single server, calls between, and has two more servers join.
func firstDay(t *testing.T, between func(*person)) *person {
	takeTurn(t)
	bed := faults.New(t, faults.Options{Servers: make([]faults.Server, 1)})
	p := &person{Tab: Open(t, bed), cluster: bed.Client()}
	p.LogIn("s1", bed.Key("ops", "admin"))
	between(p)
	for range 2 {
		id := bed.AddServer(faults.Server{})
		p.mu.Lock()
		p.mayAsk = append(p.mayAsk, p.origin(id)+"/")
		p.mu.Unlock()
	}
	bed.WaitUntil("s1 may stop", func() bool { return bed.Command("admin", "reboot-check", "s1").Run() == nil })
	p.MayFail(bed.Servers()...)
	return p
}

// goesOn waits until the page has turned to another server after the death of s1.
func (p *person) goesOn() {
	p.t.Helper()
	p.waitUntil("news through another server", func() bool {
		return p.through() != "s1" && p.State() == "at_risk" && p.bed.LeaderAmong(p.bed.Others("s1")...) != ""
	})
}

func TestATabFindsServersThatJoinedLater(t *testing.T) {
	p := firstDay(t, func(*person) {})
	p.waitFor(".tile:has(.dots > :nth-child(3))", "Voters3 of 3 up")
	p.waitUntil("the frames to load", func() bool {
		return eval[bool](p.Tab, `[...document.querySelectorAll('iframe')].every(f => f.contentDocument.title)`)
	})
	p.bed.Kill("s1")
	p.goesOn()
	p.visit("#files")
	p.upload("after")
	p.uploaded("1 file uploaded")
	p.download("after", []byte("after"))

	p.visit("#problems")
	p.waitFor("main", "Spare DataNodes")
	p.inspect("spares")

	// Without a quorum nobody hears heartbeats, so no server is called up.
	p.visit("#servers")
	second := p.bed.Others("s1", p.through())[0]
	p.bed.Kill(second)
	p.WaitForState("no_quorum")
	p.waitFor(row(second)+" [data-label=State]", "no response")
	if green := p.texts("main [data-tone=good]"); len(green) > 0 {
		t.Errorf("the page shows %q as good", green)
	}
	p.inspect("servers-without-quorum")
	p.visit("#overview")
	if figures := p.texts(".tile .figure"); !slices.Equal(figures[2:], []string{"1 of 3 up", "Unknown"}) {
		t.Errorf("the overview has %q", figures)
	}
	p.inspect("overview-without-quorum")
}

func TestAHiddenTabFindsServersThatJoinedLater(t *testing.T) {
	const setHidden = `Object.defineProperty(document, 'hidden', {value: %s === 'hide', configurable: true}), document.dispatchEvent(new Event('visibilitychange'))`
	p := firstDay(t, func(p *person) { eval[bool](p.Tab, setHidden, "hide") })
	for range 2 { // the second request shows that the page has taken in the first
		p.hold("*/api/session*", func() {})(false)
	}
	p.bed.Kill("s1")
	eval[bool](p.Tab, setHidden, "show")
	p.goesOn()
}
