package fsm

import (
	"bytes"
	"compress/gzip"
	"encoding/gob"
	"errors"
	"flag"
	"fmt"
	"hash/crc32"
	"io/fs"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/fsm/access"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// releasedLevel is the highest level of a release. Up to it, testdata/level-N/replay.gob.gz holds
// random logs with the results and states of that release. -golden records what is missing.
const releasedLevel = 11

var (
	replayDir  = flag.String("replay-dir", ".", "where the testdata with recorded logs is")
	replayLogs = flag.Int("replay-logs", 2, "how many logs to record, times the level")
)

// recordedEntry is a log entry and what it led to.
type recordedEntry struct {
	Data   []byte
	Answer string
	State  uint32 // checksum of the snapshot's documents; 0 for most entries
}

func replayEntry(t *testing.T, m *Machine, index int, data []byte) recordedEntry {
	r, err := m.Apply(uint64(index), data)
	e := recordedEntry{Data: data, Answer: fmt.Sprintln(r.Path, r.ID, r.Size, r.Upload, r.First, r.Count, r.More, r.Version, r.Marker)}
	if err != nil {
		e.Answer = fmt.Sprintln(dfs.CodeOf(err), dfs.MessageOf(err))
	}
	if index%50 == 0 {
		e.State = crc32.ChecksumIEEE(bothDocuments(t, m.Freeze()))
	}
	return e
}

func recordLog(t *testing.T, d *driver, level uint64) (log []recordedEntry) {
	d.m = New(nil)
	clear(d.disks)
	add := func(by access.Caller, c Command) {
		d.now = d.now.Add(time.Second)
		data := EncodeAsked(c, Asked{By: by}, d.now)
		if LevelOf(c) <= level && Check(data) == nil {
			log = append(log, replayEntry(t, d.m, len(log)+1, data))
		}
	}
	for _, c := range d.tenantSetUp(level) {
		add(access.Caller{}, c)
	}
	if !d.chance(4) {
		add(d.tenant(d.m.Freeze()), &CreateBucket{Path: path(t, "/s3/a")})
	}
	for len(log) < 400 {
		s := d.m.Freeze()
		other := d.command()
		_, raises := other.(*RaiseLevel)
		switch {
		case d.chance(25):
			add(access.Caller{}, d.tenantRule())
		case d.chance(4) && !raises:
			add(sometimes(d, 2, d.tenant(s)), other)
		default:
			add(d.tenant(s), d.tenantCommand(s))
		}
	}
	return log
}

func recordLogs(t *testing.T, file string, level uint64) {
	d := newDriver(t, nil)
	logs := make([][]recordedEntry, *replayLogs*int(level))
	for i := range logs {
		logs[i] = recordLog(t, d, level)
	}
	var packed bytes.Buffer
	w := gzip.NewWriter(&packed)
	err := errors.Join(gob.NewEncoder(w).Encode(logs), w.Close(), os.MkdirAll(filepath.Dir(file), 0o755))
	if err := errors.Join(err, os.WriteFile(file, packed.Bytes(), 0o644)); err != nil {
		t.Fatal(err)
	}
}

func readLogs(file string) (logs [][]recordedEntry, _ error) {
	packed, err := os.ReadFile(file)
	if err != nil {
		return nil, err
	}
	r, err := gzip.NewReader(bytes.NewReader(packed))
	if err != nil {
		return nil, err
	}
	err = gob.NewDecoder(r).Decode(&logs)
	return logs, err
}

// Messages count too: the state remembers them for retries. A failure means that a change of Apply
// is not gated on a new feature level.
func TestGoldenLogsReplayIdentically(t *testing.T) {
	for level := MinLevel; level <= releasedLevel; level++ {
		file := filepath.Join(*replayDir, goldenFile(level, "replay.gob.gz"))
		if _, err := os.Stat(file); errors.Is(err, fs.ErrNotExist) && *goldenFlag {
			recordLogs(t, file, level)
		}
		logs, err := readLogs(file)
		if err != nil || len(logs) == 0 {
			t.Fatalf("%s has %d logs: %v", file, len(logs), err)
		}
		for number, log := range logs {
			m := New(nil)
			for i, want := range log {
				got := replayEntry(t, m, i+1, want.Data)
				if got.Answer != want.Answer {
					e, _ := decodeEntry(want.Data) // it was checked when it was recorded
					t.Fatalf("level %d, log %d, entry %d: %T %+[4]v by %+v gives\n%sand gave\n%s", level, number, i+1, e.command, e.Caller, got.Answer, want.Answer)
				}
				if got.State != want.State {
					t.Fatalf("level %d, log %d: the state differs after entry %d", level, number, i+1)
				}
			}
		}
	}
}
