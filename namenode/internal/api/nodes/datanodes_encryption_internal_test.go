package nodes

import (
	"testing"

	"github.com/dfs-go/dfs-go/health"
)

func TestOnlyMissingDisksNeedNotBeEncrypted(t *testing.T) {
	fscrypt, luks, plain := health.Encryption{Method: health.Fscrypt}, health.Encryption{Method: health.DMCrypt}, health.Encryption{Method: health.Plain}
	with := func(second health.Disk) *health.Vitals {
		second.Dir = "/second"
		return &health.Vitals{Disks: []health.Disk{{Dir: "/first", Encryption: fscrypt}, second}}
	}
	for name, c := range map[string]struct {
		vitals *health.Vitals
		want   string
	}{
		"LUKS":               {with(health.Disk{Encryption: luks}), ""},
		"a missing disk":     {with(health.Disk{Reason: "broken"}), ""},
		"a plain disk":       {with(health.Disk{Encryption: plain}), "/second"},
		"a full, plain disk": {with(health.Disk{Reason: "full", Encryption: plain}), "/second"},
		"an earlier version": {with(health.Disk{}), "/second"},
		"no report":          {nil, "its directories"},
		"a plain server":     {&health.Vitals{Disks: []health.Disk{{Encryption: luks}}, Server: &health.Server{Dir: "/server", Encryption: plain}}, "/server"},
	} {
		if got, found := findUnencrypted(c.vitals); got != c.want || found != (c.want != "") {
			t.Errorf("%s: %q is found; want %q", name, got, c.want)
		}
	}
}
