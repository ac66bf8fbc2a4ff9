//go:build linux

package browser

import (
	"crypto/rand"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/test/testbed/faults"
)

// TestServers works with three 'dfs server', directly and then behind nginx.
func TestServers(t *testing.T) {
	takeTurn(t)
	bed := faults.New(t, faults.Options{Servers: make([]faults.Server, 3)})
	key, reader := bed.Key("ops", "own:/s3", "metrics"), bed.Key("reader", "read:/s3")
	large := []byte(strings.Repeat(rand.Text(), 350_000))

	t.Run("directly", func(t *testing.T) {
		p := &person{Tab: Open(t, bed), cluster: bed.Client(), key: key, large: large}
		p.LogIn("s1", key)
		p.seesServers("renews itself")
		p.inspect("servers")
		p.worksWithObjects("photos", p.inspect)
		p.worksWithVersions("contracts", p.inspect)
		p.isOfferedOnlyReading(reader, "contracts")
	})

	t.Run("behind nginx", func(t *testing.T) {
		nginx := startNginx(t, bed)
		p := &person{Tab: nginx.open(t, bed), cluster: bed.Client(), key: key, large: large}
		p.LogIn("s1", key)
		p.seesServers("cert.pem")
		p.worksWithObjects("proxied", func(string) {})

		p.setMayFail(p.mayAsk)
		p.visit("#servers")
		serving := nginx.lastUpstream(t, bed)
		bed.Kill(serving)
		p.waitFor(fmt.Sprintf("tr[data-key=%q] [data-label=Vote]", serving), "no response")
		p.waitForTexts(`[data-label="May stop"] .badge`, "no", "no")
		p.inspect("server-down")
		p.visit("#bucket?path=/s3/proxied")
		p.drop(p.local(t.TempDir(), "after.tar", large))
		p.uploaded("1 file uploaded")
		p.download("after.tar", large)
	})
}

func (p *person) seesServers(certificate string) {
	p.click("nav", "Servers")
	p.WaitForState("healthy")
	for _, id := range p.bed.Servers() {
		for _, cell := range [][2]string{
			{"Server", p.bed.Address(id)}, {"State", "up"}, {"Disks", "free of"}, {"Gateways", "S3"}, {"Gateways", "SFTP"},
			{"Version", dfs.Version}, {"May stop", "yes"},
		} {
			p.waitFor(fmt.Sprintf("tr[data-key=%q] [data-label=%q]", id, cell[0]), cell[1])
		}
	}
	p.waitUntil("three votes", func() bool {
		votes := p.texts("[data-label=Vote]")
		slices.Sort(votes)
		return slices.Equal(votes, []string{"leader", "voter", "voter"})
	})
	for _, id := range p.bed.Servers() {
		p.visit("#server?name=" + id)
		p.waitFor(".crumbs [aria-current]", id)
		p.waitFor(".endpoints", "S3 https://")
		p.waitFor(".endpoints", certificate)
	}
	p.visit("#servers")
}
