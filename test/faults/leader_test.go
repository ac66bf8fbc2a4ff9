//go:build linux

package faults

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/test/testbed/faults"
)

const (
	askTimeout      = 10 * time.Second // for a NameNode that was stopped to answer at all
	isolatedTimeout = 2 * time.Second  // for one that was cut off to say something wrong
	triesPerRound   = 42
	wakeRounds      = 12 // more than 500 tries
)

// asker asks one NameNode, and takes no other's word for a response.
type asker struct{ http *http.Client }

func newAsker(b *faults.Bed, timeout time.Duration) asker {
	transport := b.Transport()
	transport.MaxIdleConnsPerHost = triesPerRound
	return asker{&http.Client{
		Transport: transport, Timeout: timeout,
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}}
}

// ask returns the status and the body, or 0 when there was no response.
func (a asker) ask(method, address, body string) (status int, resp []byte) {
	request, err := http.NewRequest(method, address, strings.NewReader(body))
	if err != nil {
		return 0, []byte(err.Error())
	}
	request.Header.Set("Content-Type", "application/json")
	response, err := a.http.Do(request)
	if err != nil {
		return 0, []byte(err.Error())
	}
	defer response.Body.Close() // read to its end
	resp, err = io.ReadAll(io.LimitReader(response.Body, 1<<20))
	if err != nil {
		return 0, []byte(err.Error())
	}
	return response.StatusCode, resp
}

// TestStoppedLeaderWakes stops the leader, lets another acknowledge something,
// and asks the first one for it at the moment when it wakes up and does not know
// yet that it was replaced. It must not deny it.
func TestStoppedLeaderWakes(t *testing.T) {
	faults.Duration(t)
	t.Parallel()
	b := faults.New(t, faults.Options{NameNodes: 3})
	c := b.Client()
	a := newAsker(b, askTimeout)
	rounds := faults.Rounds(wakeRounds)
	responses := make(map[int]int)
	for round := range rounds {
		old := b.LeaderAmong(b.NameNodes()...)
		path := fmt.Sprintf("/round-%d", round)
		askAtOnce(b, a, old, "/", nil) // leaves open connections, which answer sooner
		b.Pause(old)
		others := b.Others(old)
		b.LeaderAmong(others...)
		rest := b.ClientOf(b.URL(others[0]), b.URL(others[1]))
		if err := rest.Mkdir(t.Context(), path); err != nil {
			t.Fatal(err)
		}
		for status, count := range askAtOnce(b, a, old, path, func() { b.Continue(old) }) {
			responses[status] += count
		}
		if err := c.MkdirAll(t.Context(), path); err != nil {
			t.Fatal(err)
		}
	}
	t.Logf("%d tries in %d rounds, by status: %v", rounds*triesPerRound, rounds, responses)
	if responses[http.StatusNotFound] > 0 {
		t.Errorf("%d stale reads: the old leader denied what was acknowledged", responses[http.StatusNotFound])
	}
	if responses[0] == rounds*triesPerRound {
		t.Error("the run is void: nothing was answered")
	}
}

// askAtOnce asks one NameNode many times at once whether a path is there, and
// counts the responses by status. It calls between, if set, when half of the
// questions are on their way.
func askAtOnce(b *faults.Bed, a asker, id, path string, between func()) map[int]int {
	var mu sync.Mutex
	var tries sync.WaitGroup
	responses := make(map[int]int)
	address := b.URL(id) + protocol.Stat.Pattern + "?path=" + url.QueryEscape(path)
	for i := range triesPerRound {
		if i == triesPerRound/2 && between != nil {
			between()
		}
		tries.Go(func() {
			status, _ := a.ask(http.MethodGet, address, "")
			mu.Lock()
			defer mu.Unlock()
			responses[status]++
		})
	}
	tries.Wait()
	return responses
}

// TestIsolatedLeader cuts the leader's links to the other NameNodes under load,
// in several ways. The others go on, the one that was cut off says neither that
// it did something nor that it knows something, and nothing acknowledged is lost.
func TestIsolatedLeader(t *testing.T) {
	faults.Duration(t)
	t.Parallel()
	random := faults.Random(t)
	b := faults.New(t, faults.Options{NameNodes: 3, DataNodes: 3, Network: faults.Namespaces})
	c := b.Client()
	l := newLedger(t, b)
	ways := []struct {
		name      string
		cut, heal func(leader, other string)
	}{
		{"in both directions", b.Cut, b.Heal},
		{"it is not heard", b.CutOneWay, b.HealOneWay},
		{"it does not hear", func(leader, other string) { b.CutOneWay(other, leader) }, func(leader, other string) { b.HealOneWay(other, leader) }},
		{"the plug is pulled", func(leader, _ string) { b.Unplug(leader) }, func(leader, _ string) { b.Plug(leader) }},
	}
	for i, way := range ways {
		work := newLoad(t, c, l, random, fmt.Sprintf("way-%d", i), 4, 2*chunkSize)
		work.start(t.Context())
		old := b.LeaderAmong(b.NameNodes()...)
		others := b.Others(old)
		began := time.Now()
		for _, other := range others {
			way.cut(old, other)
		}
		b.LeaderAmong(others...)
		elected := time.Since(began)
		denyIsolated(t, b, l, old, fmt.Sprintf("%s/way-%d", loadDir, i))
		l.waitForMore(10, "the others go on")
		for _, other := range others {
			way.heal(old, other)
		}
		b.LeaderAmong(b.NameNodes()...)
		work.quit()
		l.checkAll(t, c)
		t.Logf("%s: the others had a leader after %d ms", way.name, elected.Milliseconds())
		if t.Failed() {
			return
		}
	}
	waitHealthy(t, b, c)
	sameEverywhere(t, b)
}

// denyIsolated asks a leader that was cut off and replaced: it may not answer a
// read, and not acknowledge a change.
func denyIsolated(t *testing.T, b *faults.Bed, l *ledger, old, name string) {
	t.Helper()
	a := newAsker(b, isolatedTimeout)
	path := name + "-isolated"
	l.try(change{path: directory}, nil) // open: the entry may be in its log
	status, response := a.ask(http.MethodPost, b.URL(old)+protocol.Mkdir.Pattern, fmt.Sprintf(`{"path":%q}`, path))
	if status/100 == 2 {
		t.Errorf("a leader without a majority acknowledged: %s", response)
	}
	status, response = a.ask(http.MethodGet, b.URL(old)+protocol.List.Pattern+"?path=/", "")
	if status/100 == 2 || status == http.StatusNotFound {
		t.Errorf("a leader without a majority answered a read: %d %s", status, response)
	}
}

// sameEverywhere waits until all NameNodes know the same.
func sameEverywhere(t *testing.T, b *faults.Bed) {
	t.Helper()
	a := newAsker(b, askTimeout)
	var views []string
	b.WaitUntil("all NameNodes know the same", func() bool {
		views = nil
		for _, id := range b.NameNodes() {
			views = append(views, staleView(t, a, b.URL(id), "/"))
		}
		slices.Sort(views)
		return len(slices.Compact(views)) == 1 && views[0] != ""
	})
}

// staleView returns what one NameNode knows of a directory and below, as text;
// "" when it does not answer.
func staleView(t *testing.T, a asker, baseURL, dir string) string {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), askTimeout)
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, http.MethodGet,
		baseURL+protocol.List.Pattern+"?limit=10000&consistency=stale&path="+url.QueryEscape(dir), nil)
	if err != nil {
		t.Fatal(err)
	}
	response, err := a.http.Do(request)
	if err != nil {
		return ""
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body) // to its end, which frees the connection for the next directory
	var listing protocol.Listing
	if err != nil || response.StatusCode != http.StatusOK || json.Unmarshal(body, &listing) != nil {
		return ""
	}
	text := ""
	for _, entry := range listing.Entries {
		text += fmt.Sprintf("%s %s %d %s\n", entry.Path, entry.Type, entry.Size, entry.MTime)
		if entry.Type == protocol.TypeDirectory {
			text += staleView(t, a, baseURL, entry.Path)
		}
	}
	return text
}
