package webdav

import (
	"strings"
	"testing"

	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

func TestNoMethodGivesWhatIsPrivate(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		bob := newSite(t)
		p, nurse := bob.Plant(), bob
		bob.user, bob.key, nurse.user, nurse.key = "bob", p.Bob, "nurse", p.Nurse
		if !p.Leaks(nurse.send("GET", "/s3/plain/study/diary", nil)) || !p.Leaks(nurse.send("PROPFIND", "/s3/plain/study/ward", nil, "Depth", "1")) {
			t.Error("a leak would be overlooked")
		}
		for _, name := range p.Paths {
			p.Check("GET "+name, bob.send("GET", name, nil))
			p.Check("PROPFIND "+name, bob.send("PROPFIND", name, nil, "Depth", "1"))
		}
		for _, name := range append(p.Hidden(), "/s3/plain/study/ward") {
			for method := range strings.SplitSeq(allowed, ", ") {
				r := bob.send(method, name, nil, "Destination", bob.url+"/s3/plain/mine", "Depth", "0")
				p.Check(method+" "+name, r)
				if r.status < 400 && method != "OPTIONS" && strings.HasSuffix(name, "/known") {
					t.Errorf("%s %s: %d", method, name, r.status)
				}
			}
		}
	})
}
