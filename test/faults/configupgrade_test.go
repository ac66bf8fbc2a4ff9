//go:build linux

package faults

import (
	"strings"
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/health"
	"github.com/dfs-go/dfs-go/test/testbed/faults"
)

const (
	// beforeClusterConfig is 0.7.0, whose leader works by its own config file.
	beforeClusterConfig = "15e0d419"

	promisedTrash = 30 * 24 * time.Hour
	// shortTrash is longer than the trash-expiry of s2 and s3, and a round of the task that empties the trash.
	shortTrash = 3 * time.Second
)

// The leader keeps its trash for 30 days, and the others would keep it for a second or two. They are
// started with the new program long before it.
func TestServersWithDifferentFilesAreUpgraded(t *testing.T) {
	faults.Duration(t)
	t.Parallel()
	r := newServerRollout(t, faults.Earlier(t, beforeClusterConfig),
		"namenode: {trash-expiry: 30d}",
		"namenode: {trash-expiry: 1s, backup-keep: 48}",
		"namenode: {trash-expiry: 2s, forget-after: 0}")
	operator := admin.New(r.c)
	lead := func(id string) {
		r.b.WaitUntil(id+" leads", func() bool { return r.b.Leader() == id || operator.Transfer(t.Context(), id) == nil })
	}
	lead("s1")
	runWith(t, r.b, r.old, []byte("precious"), "upload", "-", "/precious")
	runWith(t, r.b, r.old, nil, "rm", "/precious")
	r.b.Stop("s2") // so that neither leads with the old program
	r.b.Kill("s3")
	trashStays := func() {
		time.Sleep(shortTrash)
		if r.trashKeptFor() == 0 {
			t.Fatalf("%s has emptied the trash", r.b.Leader())
		}
	}

	r.b.UpgradeAll("s2", "s3")
	lead("s3")
	r.b.WaitUntil("the status names the unheard member", func() bool { return r.finds(health.SettingsUnheard) })
	trashStays()
	r.b.Start("s1")
	r.b.WaitReady()
	lead("s2")
	r.b.WaitUntil("the status names the difference", func() bool { return r.finds(health.SettingDiffers) })
	trashStays()

	r.finalize()
	lead("s3")
	trashStays()
	if kept := r.trashKeptFor(); kept != promisedTrash {
		t.Errorf("the trash is kept for %s", kept)
	}
	for key, want := range map[string]string{"trash-expiry": "30d", "backup-keep": "48", "forget-after": "0"} {
		if got, err := r.b.Command("admin", "config", "get", key).Output(); err != nil || strings.TrimSpace(string(got)) != want {
			t.Errorf("%s is %q, %v; want %s", key, got, err, want)
		}
	}

	if _, err := operator.SetConfig(t.Context(), "trash-expiry", "1s", true); err != nil {
		t.Fatal(err)
	}
	if kept := r.trashKeptFor(); kept < 10*time.Minute || kept > time.Hour {
		t.Errorf("once the operator has shortened it, the trash is kept for %s", kept)
	}
}

// trashKeptFor returns that of the first item in the trash, 0 for none.
func (r *serverRollout) trashKeptFor() time.Duration {
	for item, err := range r.c.Trash(r.t.Context(), "/", true) {
		if err != nil {
			r.t.Fatal(err)
		}
		return item.Expires.Sub(item.Deleted)
	}
	return 0
}
