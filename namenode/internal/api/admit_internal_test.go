package api

import (
	"encoding/json"
	"errors"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/internal/admission"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
)

// TestPlacesOfClasses: each class has places, and a name in metrics.
func TestPlacesOfClasses(t *testing.T) {
	e := newEntrance(admission.MinMemory)
	for class := range protocol.Classes {
		if e.slots[class] == nil || className[class] == "" {
			t.Errorf("class %d has no places, or no name", class)
		}
	}
}

// TestLargeFilesAreWrittenAsTheyAreMade: what comes is what would come whole.
func TestLargeFilesAreWrittenAsTheyAreMade(t *testing.T) {
	var got strings.Builder
	whole := protocol.File{Path: `/"chunks":[]`, Type: protocol.TypeFile, MTime: time.UnixMilli(7), Replication: 3, Chunks: []protocol.LocatedChunk{}}
	chunks := make([]protocol.LocatedChunk, 3000)
	for i := range chunks {
		chunks[i] = protocol.LocatedChunk{ID: dfs.ChunkID(i + 1), Size: 7, Locations: []protocol.Target{{ID: "dn1", URL: "http://dn1:9000"}}}
	}
	writes := 0
	e := &Encoder{to: writerFunc(func(p []byte) (int, error) {
		writes++
		if len(p) > flushBytes+1000 {
			t.Errorf("%d bytes were kept", len(p))
		}
		return got.Write(p)
	})}
	err := e.Object(whole, "chunks", len(chunks), func(i int) any { return chunks[i] })
	if err == nil {
		err = e.flush()
	}
	whole.Chunks = chunks
	want, failed := json.Marshal(whole)
	if err != nil || failed != nil || got.String() != string(want) || writes < 5 {
		t.Errorf("%v, %v, %d writes, %.200s", err, failed, writes, got.String())
	}
}

type writerFunc func([]byte) (int, error)

func (f writerFunc) Write(p []byte) (int, error) { return f(p) }

// TestAnswersToChangesNeedNoRoom: what is done is said, though memory be full; what
// reads is told to come back.
func TestAnswersToChangesNeedNoRoom(t *testing.T) {
	e := newEntrance(admission.MinMemory)
	var all []admission.Account
	for { // until there is no room for little either
		a := e.budget.Open("b")
		if a.TryTake(30<<10) != nil {
			break
		}
		all = append(all, a)
	}
	for method, want := range map[string]dfs.Code{http.MethodGet: dfs.OverLimit, http.MethodPost: ""} {
		c := &Request{Request: httptest.NewRequest(method, "/", nil), Account: e.budget.Open("b")}
		if err := c.Bill(1 << 20); (err != nil || want != "") && dfs.CodeOf(err) != want {
			t.Errorf("%s: %v", method, err)
		}
		c.Account.Close()
	}
	for i := range all {
		all[i].Close()
	}
	if e.budget.Taken() != 0 {
		t.Errorf("%d bytes are left", e.budget.Taken())
	}
}

// TestLateAnswersHaveTime to be taken, although the time for early ones is over.
func TestLateAnswersHaveTime(t *testing.T) {
	for age, want := range map[time.Duration]bool{0: false, writeTimeout: true, time.Minute: true} {
		w := &deadlines{ResponseRecorder: httptest.NewRecorder()}
		n := newTestServer()
		n.fail(&statusRecorder{ResponseWriter: w, started: time.Now().Add(-age)}, httptest.NewRequest(http.MethodGet, "/", nil), dfs.Errorf(dfs.Timeout, "too late"))
		if set := len(w.write) == 1 && time.Until(w.write[0]) > 0; set != want {
			t.Errorf("after %s: %v", age, w.write)
		}
	}
}

func TestKeyGetsHalfThePlaces(t *testing.T) {
	shares := newKeyShares(4)
	if err := errors.Join(shares.take("a"), shares.take("a"), shares.take("b")); err != nil || dfs.CodeOf(shares.take("a")) != dfs.OverLimit {
		t.Fatal(err)
	}
	if shares.give("a"); shares.take("a") != nil {
		t.Error("a place that was given back is lost")
	}
}
