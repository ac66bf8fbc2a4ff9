//go:build linux

package browser

import (
	"net/url"
	"testing"

	"github.com/dfs-go/dfs-go/test/testbed/faults"
)

// TestAnArchiveKeepsItsFolders runs behind nginx.
func TestAnArchiveKeepsItsFolders(t *testing.T) {
	takeTurn(t)
	bed := faults.New(t, faults.Options{Servers: make([]faults.Server, 1)})
	w := &worker{person: &person{Tab: startNginx(t, bed).open(t, bed), cluster: bed.Client()}}
	const top = "/s3/sales/A: Offers"
	w.create(top + "/2026/plain")
	w.create(top + `/2026/a\b`)
	want := map[string]string{"A%3A Offers/2026/plain": top + "/2026/plain", "A%3A Offers/2026/a%5Cb": top + `/2026/a\b`}
	w.LogIn("s1", bed.Key("alice", "read:/s3/sales"))

	w.visit("#bucket?path=/s3/sales")
	w.press("Download all")
	w.getsArchive("sales.zip", want)

	w.visit("#files?path=" + url.QueryEscape(top))
	w.press("Download folder")
	want["A%3A Offers/2026/"] = ""
	w.getsArchive("A_ Offers.zip", want)

	w.create(top + "/hers/diary")
	w.dfs("attr", "set", top+"/hers", "uid", "4000")
	w.dfs("attr", "set", top+"/hers", "mode", "700")
	w.MayFail("s1")
	w.press("Download folder")
	w.dialogSays("private to other users:hers")
	w.inspect("private-in-folder")
	w.respond("Download the rest")
	w.getsArchive("A_ Offers.zip", want)
	w.visit("#files?path=" + url.QueryEscape(top+"/hers"))
	w.waitFor("[role=alert]", "Its owner or an administrator can give you access.")
}
