//go:build linux

package troubles

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/health"
	"github.com/dfs-go/dfs-go/internal/testbed/faults"
)

// Page opens the dashboard of a cluster that is well; one that is open has no keys. What it returns
// tells what the page shows at the moment, without a reload.
type Page func(t *testing.T, b *faults.Bed, open bool) (shown func() (health.State, []health.Finding))

// scene is a cluster that troubles befall.
type scene struct {
	*faults.Bed
	t       *testing.T
	client  *client.Client
	admin   *admin.Client
	network faults.Network
}

// Run brings about every trouble. Without a page, the rest is checked.
func Run(t *testing.T, page Page) {
	faults.Duration(t)
	for _, series := range allSeries() {
		t.Run(series.name, func(t *testing.T) {
			// They wait more than they work. But a browser drops its requests when a bridge comes or goes.
			if page == nil || series.options.Network != faults.Namespaces {
				t.Parallel()
			}
			options := series.options
			options.NameNodeFlags = []string{"-heartbeat", "500ms", "-suspect-after", "3s", "-down-after", "5s", "-reclaim-grace", "1s", "-trim-delay", "2s"}
			options.DataNodeFlags = []string{"-heartbeat", "500ms", "-reserve", "1MiB"}
			s := &scene{Bed: faults.New(t, options), t: t, network: options.Network}
			s.client = s.Client()
			s.admin = admin.New(s.client)
			s.store("/thrice", 1<<20, 3)
			s.waitHealthy()
			well := s.checkAlerts(nil, nil)
			var shown func() (health.State, []health.Finding)
			if page != nil {
				shown = page(t, s.Bed, options.Open)
			}
			for i := range series.troubles {
				s.suffer(&series.troubles[i], well, shown)
			}
		})
	}
}

// firedAlerts returns those that some trouble fires.
func firedAlerts() (names []string) {
	for _, series := range allSeries() {
		for _, trouble := range series.troubles {
			names = append(names, trouble.alerts...)
		}
	}
	return names
}

func (s *scene) suffer(tr *trouble, well samples, shown func() (health.State, []health.Finding)) {
	began := time.Now()
	cure := tr.bring(s)
	var status health.Status
	defer func() {
		if s.t.Failed() {
			s.t.Logf("the last status was %s: %+v", status.State, status.Findings)
		}
	}()
	s.WaitUntil(tr.name+": the cluster knows", func() bool {
		status, _ = s.admin.Status(s.t.Context()) // none fits nothing
		return tr.fits(status.State, status.Findings)
	})
	s.WaitUntil(tr.name+": dfs status says so", func() bool { return s.printed(tr) })
	if shown != nil {
		s.WaitUntil(tr.name+": the page says so", func() bool { return tr.fits(shown()) })
	}
	if tr.alerts != nil {
		s.checkAlerts(well, tr.alerts)
	}
	s.t.Logf("%s: %s, %s (%s)", tr.name, tr.cause, status.Reason, time.Since(began).Round(time.Second))
	if cure != nil {
		cure()
		s.waitHealthy()
	}
}

// fits tells whether a verdict is the right one.
func (tr *trouble) fits(state health.State, findings []health.Finding) bool {
	if state != health.Healthy {
		findings = findings[:min(1, len(findings))]
	}
	return state == tr.state && slices.ContainsFunc(findings, func(f health.Finding) bool {
		return f.Cause == tr.cause && strings.Contains(f.Reason, tr.names) && strings.Contains(f.Reason+strings.Join(f.Advice, " "), tr.command)
	})
}

// printed runs dfs status for programs and for people.
func (s *scene) printed(tr *trouble) bool {
	exit := 1
	if tr.state == health.Healthy {
		exit = 0
	}
	run := func(args ...string) ([]byte, bool) {
		command := s.Command(args...)
		output, _ := command.Output() // the exit code says it
		return output, command.ProcessState.ExitCode() == exit
	}
	var status health.Status
	if output, ok := run("status", "--json"); !ok || json.Unmarshal(output, &status) != nil || !tr.fits(status.State, status.Findings) {
		return false
	}
	text, ok := run("status")
	word := strings.ToUpper(strings.ReplaceAll(string(tr.state), "_", " "))
	return ok && bytes.HasPrefix(text, []byte(word)) && bytes.Contains(text, []byte(tr.names)) && bytes.Contains(text, []byte(tr.command))
}

func (s *scene) waitHealthy() {
	s.t.Helper()
	s.WaitReady()
	s.WaitUntil("the cluster is healthy", func() bool {
		status, err := s.admin.Status(s.t.Context())
		return err == nil && status.State == health.Healthy && !status.Has(health.DataNodeHealed) && !status.Has(health.DiskFull) && !status.Has(health.DiskInodes)
	})
}

func (s *scene) must(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

func (s *scene) lead(id string) {
	s.t.Helper()
	s.WaitUntil(id+" leads", func() bool { return s.Leader() == id || s.admin.Transfer(s.t.Context(), id) == nil && s.Leader() == id })
}

func (s *scene) store(path string, size int64, replication int) {
	s.t.Helper()
	_, err := s.client.Upload(s.t.Context(), path, bytes.NewReader(make([]byte, size)), client.UploadOptions{Size: size, Replication: &replication})
	s.must(err)
}

// holder returns a DataNode that has the first chunk of a file, and that chunk.
func (s *scene) holder(path string) (node, chunk string) {
	s.t.Helper()
	layout, err := s.client.Layout(s.t.Context(), path)
	s.must(err)
	first := layout.Chunks[0]
	return first.Locations[0].ID, fmt.Sprint(first.ID)
}

// damage flips a bit of a replica, and has it verified.
func (s *scene) damage(node, chunk string) {
	s.t.Helper()
	paths, err := filepath.Glob(filepath.Join(s.Dir(node), "chunks", "*", chunk+"*"))
	if err != nil || len(paths) != 1 {
		s.t.Fatalf("the files of chunk %s on %s: %v, %v", chunk, node, paths, err)
	}
	f, err := os.OpenFile(paths[0], os.O_WRONLY, 0)
	s.must(err)
	_, err = io.WriteString(f, "\x01")
	s.must(err)
	s.must(f.Close())
	if output, err := s.Command("admin", "scrub", node).CombinedOutput(); err != nil {
		s.t.Fatalf("dfs admin scrub: %v: %s", err, output)
	}
}
