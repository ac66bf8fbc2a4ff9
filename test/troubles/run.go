//go:build linux

package troubles

import (
	"encoding/json"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/health"
	"github.com/dfs-go/dfs-go/test/testbed/faults"
)

// Page opens the dashboard of a cluster that is well; one that is open has no keys. What it returns
// tells what the page shows at the moment, without a reload.
type Page func(t *testing.T, b *faults.Bed, open bool) (shown func() (health.State, []health.Finding))

// statusPause is the time between two looks at the status, each of which asks all NameNodes.
const statusPause = 200 * time.Millisecond

// clustersAtOnce suits two cores: troubles wait more than they work.
const clustersAtOnce = 4

// Run brings about every trouble. Without a page, the rest is checked. The series start in the order
// of the table, which t.Parallel would not keep.
func Run(t *testing.T, page Page) {
	faults.Duration(t)
	var running sync.WaitGroup
	slots := make(chan struct{}, clustersAtOnce)
	for _, series := range allSeries() {
		slots <- struct{}{}
		running.Go(func() {
			defer func() { <-slots }()
			t.Run(series.name, func(t *testing.T) {
				if page != nil && series.options.Network == faults.Namespaces {
					isolate(t, func(t *testing.T) { series.run(t, page) })
					return
				}
				series.run(t, page)
			})
		})
	}
	running.Wait()
}

func (series *series) run(t *testing.T, page Page) {
	s := newScene(t, series)
	if page != nil && series.page {
		s.waitHealthy()
		s.shown = page(t, s.Bed, series.options.Open)
	}
	for i := range series.troubles {
		s.suffer(&series.troubles[i])
	}
}

func newScene(t *testing.T, series *series) *scene {
	options := series.options
	if series.binary != nil {
		options.Binary = series.binary(t)
	}
	s := &scene{Bed: faults.New(t, options), t: t, words: make(map[string]string)}
	s.client = s.Client()
	s.admin = admin.New(s.client)
	s.store("/file", 1<<20, min(3, len(s.DataNodes())))
	if slices.ContainsFunc(series.troubles, func(tr trouble) bool { return tr.alerts != nil }) {
		s.waitHealthy()
		s.well = s.checkAlerts(nil, nil)
	}
	return s
}

func (s *scene) suffer(tr *trouble) {
	defer func() {
		if s.t.Failed() {
			s.t.Logf("%s: the last status was %s: %+v", tr.name, s.last.State, s.last.Findings)
		}
	}()
	if !tr.follows {
		s.waitHealthy()
	}
	began := time.Now()
	if tr.bring != nil {
		tr.bring(s)
	}
	if tr.finds == nil { // only an alert tells of it
		s.checkAlerts(s.well, tr.alerts)
		return
	}
	var found []health.Finding
	s.waitForStatus(tr.name+": the cluster knows", func(status *health.Status) bool {
		found = s.match(tr, status.Findings)
		return found != nil
	})
	s.WaitUntil(tr.name+": dfs status says so", func() bool { return s.printed(tr) })
	if s.shown != nil {
		s.WaitUntil(tr.name+": the page says so", func() bool { return s.onPage(tr) })
	}
	if tr.alerts != nil {
		s.checkAlerts(s.well, tr.alerts)
	}
	told := time.Now()
	s.follow(tr, found)
	s.waitForStatus(tr.name+": the findings go", func(status *health.Status) bool {
		stays := func(f health.Finding) bool {
			return slices.ContainsFunc(found, func(was health.Finding) bool { return f.Cause == was.Cause && f.Subject == was.Subject })
		}
		return s.seesAll(status) && !slices.ContainsFunc(status.Findings, stays)
	})
	s.t.Logf("%s: %s (%s and %s)", tr.name, found[0].Reason, told.Sub(began).Round(time.Second), time.Since(told).Round(time.Second))
}

// seesAll tells whether a status is complete: a finding also goes when its server falls silent.
func (s *scene) seesAll(status *health.Status) bool {
	for _, id := range s.Servers() {
		heard := func(n health.DataNode) bool {
			return n.ID == id && n.State != admin.StateDown && n.State != admin.StateSuspect && n.Reason != "reading" && len(n.Disks) > 0
		}
		if !s.Running(id) || !slices.ContainsFunc(status.DataNodes, heard) {
			return false
		}
	}
	return status.Leader != "" && status.Chunks.Surveyed
}

// match returns the findings that a trouble must have, nil unless all are there.
func (s *scene) match(tr *trouble, findings []health.Finding) (found []health.Finding) {
	for _, want := range tr.finds {
		i := slices.IndexFunc(findings, func(f health.Finding) bool {
			return f.Cause == want.cause && f.State == want.state && strings.Contains(f.Reason, s.fill(want.names))
		})
		if i < 0 {
			return nil
		}
		found = append(found, findings[i])
	}
	return found
}

// printed runs dfs status for programs and for people.
func (s *scene) printed(tr *trouble) bool {
	output, _ := s.Command("status", "--json").Output() // a failure leaves no JSON
	var status health.Status
	if json.Unmarshal(output, &status) != nil {
		return false
	}
	found := s.match(tr, status.Findings)
	if found == nil {
		return false
	}
	command := s.Command("status")
	output, _ = command.Output() // the exit code says it
	text := string(output)
	word := strings.ToUpper(strings.ReplaceAll(string(status.State), "_", " "))
	fits := strings.HasPrefix(text, word) && (command.ProcessState.ExitCode() == 0) == (status.State == health.Healthy)
	fits = fits && strings.Contains(text, "May stop   "+tr.mayStop)
	for i, f := range found {
		fits = fits && strings.Contains(text, s.fill(tr.finds[i].names)) && strings.Contains(text, f.Advice[0])
	}
	return fits
}

// onPage tells whether the page shows the state, the findings and their advice as the status has them.
func (s *scene) onPage(tr *trouble) bool {
	status := s.status()
	found := s.match(tr, status.Findings)
	state, shown := s.shown()
	for i, f := range found {
		same := func(on health.Finding) bool {
			return on.Cause == f.Cause && strings.Contains(on.Reason, s.fill(tr.finds[i].names)) && slices.Equal(on.Advice, f.Advice)
		}
		if f.PartOf == "" && !slices.ContainsFunc(shown, same) {
			return false
		}
	}
	return found != nil && state == status.State
}

// status is the zero one, which fits nothing, while no NameNode responds.
func (s *scene) status() *health.Status {
	time.Sleep(statusPause)
	status, err := s.admin.Status(s.t.Context())
	if err != nil {
		return new(health.Status)
	}
	s.last = status
	return &status
}

func (s *scene) waitForStatus(what string, fits func(*health.Status) bool) {
	s.t.Helper()
	s.WaitUntil(what, func() bool { return fits(s.status()) })
}

func (s *scene) waitHealthy() {
	s.t.Helper()
	s.WaitReady()
	s.waitForStatus("the cluster is healthy", func(status *health.Status) bool {
		return status.State == health.Healthy && !status.Has(health.DataNodeHealed)
	})
}
