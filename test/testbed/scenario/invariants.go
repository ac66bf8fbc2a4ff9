package scenario

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/dfs-go/dfs-go/health"
)

// invariants are checked after each round. Besides, every call is judged as it returns (apply and
// read), and each procedure that restores something checks invariant 4.
var invariants = []row{
	{"the cluster converges", (*run).settle, 0},
	{"when the status says HEALTHY, the disks bear out its margin", checkMargin, 0},
	{"when the status says HEALTHY, a write with the defaults succeeds", checkWriteWhenHealthy, 0},
	{"what was acknowledged stays", checkDurability, 0},
	{"all protocols agree", checkProtocolsAgree, 0},
	{"concurrent writes leave one whole file", checkConcurrentCallers, 0},
	{"nobody reads what is denied", checkAccess, 0},
	{"temporary credentials keep their limits", checkTemporaryCredentials, 0},
	{"new files have the right time", checkTime, 0},
	{"the reports of space are true", checkSpaceReports, 0},
}

// probeFile has no storage policy and no quota above it.
const probeFile = "/users/probe"

// writeWithDefaults tries once. The file is too large to be sent with its commit.
func (r *run) writeWithDefaults() error {
	c := r.as(root)
	c.limit = 2 * writeBound // half of it is --timeout. The users give up sooner in a fault than a slow link allows.
	err := cliProtocol.put(c, probeFile, strings.Repeat("probe\n", 20_000))
	r.record("write %s: %v", probeFile, resultOf(err))
	return err
}

func checkWriteWhenHealthy(r *run) {
	if err := r.writeWithDefaults(); err != nil {
		r.violate(reports, "operator", "the cluster has converged, and a write with the defaults fails: %v", err)
	}
	r.insist("delete "+probeFile, func() error { return r.erase(probeFile) })
}

func checkDurability(r *run) {
	r.verify(r.cluster, durability, "on a healthy cluster", r.paths(func(_ string, f file) bool { return !f.retired }))
	r.verifyVersions(r.cluster, durability)
	for _, m := range r.moves {
		if _, err := r.download(m.from); errors.Is(err, fs.ErrNotExist) {
			r.files[m.to] = file{content: m.content}
			r.verify(r.cluster, durability, "after a move that failed and took its source", []string{m.to})
		}
	}
	r.moves = nil
}

func checkProtocolsAgree(r *run) {
	for _, name := range sample(r.random, r.below(""), 4) {
		for _, p := range protocols {
			allowed := filter(routesTo([]protocol{p}, name), func(w route) bool { return w.user.mayRead(name) })
			for _, w := range sample(r.random, allowed, 1) {
				err := eventually(r.Timeout/3, func() error {
					r.startMounts()
					return r.read(w, name)
				})
				if err != nil {
					r.violate(rightBytes, name, "on a healthy cluster, %s cannot read %s: %v", w, name, err)
					return
				}
			}
		}
	}
	dir := pick(r.random, r.areas)
	for _, p := range protocols {
		if !p.serves(alice, dir) {
			continue
		}
		if err := compareListing(r, p, dir); err != nil {
			r.violate(rightBytes, dir, "the listing of %s by %s: %v", dir, p.name, err)
			return
		}
	}
}

func compareListing(r *run, p protocol, dir area) error {
	var listed []string
	err := eventually(r.Timeout/3, func() (err error) {
		r.startMounts()
		listed, err = p.list(r.as(alice), dir)
		return err
	})
	if err != nil {
		return err
	}
	for _, name := range listed {
		if f := r.at(dir + "/" + name); f.content == absent && f.doubt == nil {
			return fmt.Errorf("it has %q, which nobody has put there", name)
		}
	}
	for _, name := range r.below(dir) {
		if !slices.Contains(listed, path.Base(name)) && !r.at(name).accepts(absent) {
			return fmt.Errorf("it lacks %s", name)
		}
	}
	return nil
}

// checkAccess has each user try some denied files. Then bob tries all that the cluster keeps in
// the bucket beside the users' files.
func checkAccess(r *run) {
	for _, u := range people {
		denied := filter(r.below(""), func(name string) bool { return !u.mayRead(name) })
		for _, name := range sample(r.random, denied, 3) {
			routes := filter(routesTo(protocols, name), func(w route) bool { return w.user == u })
			_ = r.read(pick(r.random, routes), name) // any error is right
		}
	}
	secrets := filter(r.uploads, func(o object) bool { return !bob.mayRead(o.path) })
	if len(secrets) == 0 {
		return
	}
	for name := range strings.SplitSeq(r.must("find", path.Dir(secretArea), "-type", "f", "-print0"), "\x00") {
		if _, known := r.files[name]; known || name == "" {
			continue
		}
		got, err := davProtocol.read(r.as(bob), name)
		for _, upload := range secrets {
			if err == nil && len(got) >= 100 && strings.Contains(upload.content, got) {
				r.violate(access, upload.path, "bob is denied %s, and reads its bytes at %s", upload.path, name)
			}
		}
	}
}

func testMargin(r *run) {
	r.settle()
	if r.random.IntN(2) == 0 {
		stopWhatMayStop(r)
		return
	}
	if margin := r.status().Margin; margin != nil {
		// A conversion that is under way may lower the margin to what its policy asks for.
		takeAway(r, min(*margin, r.weakest), "the status", "")
	}
}

// stopWhatMayStop tests the line "May stop" of the status, if possible while a server is down already.
func stopWhatMayStop(r *run) {
	r.troubled = true
	time.Sleep(r.DownAfter / 2) // the line goes by the last scan of replicas, which must have seen the newest files
	status := r.status()
	if r.weakest > 0 {
		down := pick(r.random, r.bed.Servers())
		r.bed.Kill(down)
		r.insist("see that "+down+" is down", func() error {
			status = r.status()
			isDown := slices.ContainsFunc(status.DataNodes, func(n health.DataNode) bool { return n.ID == down && n.State == "down" })
			if !isDown || slices.ContainsFunc(status.Machines, func(m health.Machine) bool { return m.Name == down }) {
				return errors.New("the status counts on it")
			}
			return nil
		})
	}
	r.record("operator: with %v running, may stop: %s", r.running(), status.MayStop())
	for _, m := range sample(r.random, filter(status.Machines, func(m health.Machine) bool { return m.MayStop }), 1) {
		r.bed.Stop(m.Name)
		expectService(r, fmt.Sprintf("without %s, which the status says may stop", m.Name), "")
		r.did("stopped %s, which the status says may stop", m.Name)
	}
}

var survivedLosses = regexp.MustCompile(`survives +the loss of any (\d)`)

func testPolicy(r *run) {
	r.settle()
	for _, dir := range shuffled(r.random, r.areas) {
		output, err := r.as(root).dfs("", "policy", "wait", dir)
		r.record("operator: policy wait %s: %s: %v", dir, output, resultOf(err))
		if match := survivedLosses.FindStringSubmatch(output); err == nil && match != nil {
			takeAway(r, int(match[1][0]-'0'), "the policy of "+dir, dir)
			return
		}
	}
}

// takeAway tests the claim that the files below dir survive the loss of some servers. The claims
// are about DataNodes, so it leaves a majority of the voters.
func takeAway(r *run, losses int, claimant, dir string) {
	voters := r.voters()
	spared := sample(r.random, voters, len(voters)/2+1)
	victims := sample(r.random, filter(r.bed.Servers(), func(id string) bool { return !slices.Contains(spared, id) }), max(losses, 0))
	if len(victims) == 0 {
		return
	}
	r.troubled = true
	r.bed.Kill(victims...)
	expectService(r, fmt.Sprintf("without %v, which %s allows", victims, claimant), dir)
	r.did("killed %v, which %s allows", victims, claimant)
}

// expectService checks that all files below dir can be read, and that a new one can be written.
func expectService(r *run, when, dir string) {
	r.verify(r.cluster, reports, when, r.below(dir))
	err := eventually(r.Timeout/3, func() error {
		if !r.apply(route{cliProtocol, alice}, putting(r.newName(cmp.Or(dir, "/users")), r.newContent())) {
			return errors.New("writes fail")
		}
		return nil
	})
	if err != nil {
		r.violate(reports, "put", "%s, %v", when, err)
	}
}
