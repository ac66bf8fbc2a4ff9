//go:build linux

package faults

import (
	"bytes"
	"context"
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/test/testbed/faults"
)

const (
	codedChunk  = chunkSize
	codedChunks = 24 // of a file
)

// codedBed has four DataNodes, on which 4+2 becomes 2+2.
type codedBed struct {
	*faults.Bed
	t      *testing.T
	c      *client.Client
	random *rand.Rand
	files  map[string][]byte
}

func newCodedBed(t *testing.T, disk faults.Disk) *codedBed {
	b := faults.New(t, faults.Options{
		NameNodes: 1, DataNodes: 4, NameNodeDisk: disk, DataNodeDisk: disk,
		NameNodeFlags: []string{"-heartbeat", "500ms", "-suspect-after", "5s", "-down-after", "15s", "-trim-delay", "1s", "-reclaim-grace", "1s", "-balance=false"},
		DataNodeFlags: []string{"-heartbeat", "500ms", "-reserve", "4MiB"},
	})
	return &codedBed{Bed: b, t: t, c: b.Client(), random: faults.Random(t), files: make(map[string][]byte)}
}

// put stores a file in a directory of its own.
func (b *codedBed) put(dir string) {
	b.t.Helper()
	data := randomData(b.random, codedChunks*codedChunk)
	if _, err := b.c.Upload(b.t.Context(), dir+"/f", bytes.NewReader(data), client.UploadOptions{Size: int64(len(data)), ChunkSize: codedChunk}); err != nil {
		b.t.Fatal(err)
	}
	b.files[dir+"/f"] = data
	b.WaitUntil("the file has its replicas", func() bool { return b.policy(dir).Stored >= 3*int64(len(data)) })
}

func (b *codedBed) set(dir, redundancy string) {
	b.t.Helper()
	change := client.PolicyChange{Set: map[string]string{client.SettingRedundancy: redundancy, client.SettingEncodeAfter: "0s"}}
	if _, err := b.c.SetPolicy(b.t.Context(), dir, change); err != nil {
		b.t.Fatal(err)
	}
}

// policy is the zero Policy when it cannot be had.
func (b *codedBed) policy(dir string) client.Policy {
	ctx, cancel := context.WithTimeout(b.t.Context(), 5*time.Second)
	defer cancel()
	policy, _ := b.c.Policy(ctx, dir)
	return policy
}

func (b *codedBed) converted(dir string) bool {
	policy := b.policy(dir)
	return policy.Bytes > 0 && len(policy.Waiting) == 0
}

// chunkFiles returns the files of all chunks on all disks, whether they are reported or not.
func (b *codedBed) chunkFiles() (paths []string) {
	for _, id := range b.DataNodes() {
		found, _ := filepath.Glob(filepath.Join(b.Dir(id), "chunks", "*", "*")) // the pattern is good
		paths = append(paths, found...)
	}
	return paths
}

// readWithoutTwo reads all files while two DataNodes are dead.
func (b *codedBed) readWithoutTwo() {
	b.t.Helper()
	ids := b.DataNodes()
	b.random.Shuffle(len(ids), func(i, j int) { ids[i], ids[j] = ids[j], ids[i] })
	b.Kill(ids[:2]...)
	b.Start(slices.Concat(b.NameNodes(), ids[2:])...)
	b.WaitReady()
	for path, want := range b.files {
		var got bytes.Buffer
		if _, err := b.c.Download(b.t.Context(), path, &got, client.DownloadOptions{}); err != nil || !bytes.Equal(got.Bytes(), want) {
			b.t.Fatalf("without %v, %s cannot be read as it was acknowledged: %v", ids[:2], path, err)
		}
	}
	b.StartAll()
	b.WaitReady()
}

// crashPoints are the moments of a conversion and of its undoing. Each has the files that were on
// the disks before that began, and those that are now.
var crashPoints = []struct {
	name      string
	dissolves bool
	reached   func(policy client.Policy, before, now []string) bool
}{
	{"parity is being stored", false, func(_ client.Policy, before, now []string) bool { return anyNew(now, before) }},
	{"a stripe is sealed", false, func(p client.Policy, _, _ []string) bool { return p.Coded > 0 }},
	{"replicas are being trimmed", false, func(p client.Policy, before, now []string) bool { return p.Coded > 0 && anyNew(before, now) }},
	{"a stripe is dissolving", true, func(p client.Policy, _, _ []string) bool { return p.Bytes > 0 && p.Coded < p.Bytes }},
	{"replicas are coming back", true, func(p client.Policy, before, now []string) bool { return p.Coded < p.Bytes && anyNew(now, before) }},
}

func anyNew(paths, known []string) bool {
	return slices.ContainsFunc(paths, func(path string) bool { return !slices.Contains(known, path) })
}

// TestCrashesWhileCoding cuts the power of all machines, or kills the leader or the DataNodes, at each
// point of a conversion. Two DataNodes stay off at first, and every file must be readable without them.
// -rounds says how often; 15 tries every crash at every point.
func TestCrashesWhileCoding(t *testing.T) {
	faults.Duration(t)
	t.Parallel()
	b := newCodedBed(t, faults.Disk{Kind: faults.Ext4, Size: 256 << 20})
	crashes := []struct {
		name string
		do   func()
	}{
		{"the power fails", func() { b.PowerCut() }},
		{"the leader dies", func() { b.Kill("nn1") }},
		{"the DataNodes die", func() { b.Kill(b.DataNodes()...) }},
	}
	first := b.random.IntN(len(crashes))
	rounds := faults.Rounds(len(crashPoints))
	for round := range rounds {
		dir, point, crash := fmt.Sprint("/", round), crashPoints[round%len(crashPoints)], crashes[(first+round)%len(crashes)]
		t.Logf("%s while %s", crash.name, point.name)
		b.put(dir)
		before := b.chunkFiles()
		if b.set(dir, "4+2"); point.dissolves {
			b.WaitUntil("the file is coded", func() bool { return b.converted(dir) })
			before = b.chunkFiles()
			b.set(dir, "3")
		}
		b.WaitUntil(point.name, func() bool { return point.reached(b.policy(dir), before, b.chunkFiles()) })
		crash.do()
		b.readWithoutTwo()
	}
	b.WaitUntil("all conversions are finished", func() bool { return b.converted("/") })
	b.readWithoutTwo()
}
