package upload

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"os"
	"slices"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/dfs-go/dfs-go/internal/clientcore/localfile"
	"github.com/dfs-go/dfs-go/internal/clientcore/waiting"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/localfs/owner"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/internal/rpc/leader"
)

// maxJournal bounds, in bytes, what is read of a journal.
const maxJournal = 64 << 20

// journal is a local file with a line of JSON for an upload, and one for each chunk that is safe.
// It is only a hint: DataNodes confirm its chunks, and the source is read again and compared by
// SHA-256. So it is not synced, and when it fails, more is sent. The nil journal notes nothing.
type journal struct {
	file     *os.File
	log      hclog.Logger
	head     journalHead
	known    map[int]journalLine // from earlier tries, by position
	recorded atomic.Bool
	kept     bool
}

type journalHead struct {
	Asked  string // the path and the options, which a later try must repeat to resume
	Upload dfs.UploadID
	Path   dfs.Path
}

type journalLine struct {
	Position int
	Chunk    *protocol.CommittedChunk
	SHA256   []byte // the CRC-32C of the chunk does not identify its content
}

func (up *Uploader) openJournal(path dfs.Path, o Options) *journal {
	if o.Journal == "" {
		return nil
	}
	file, err := localfile.OpenOwn(o.Journal, 0o600)
	if err != nil {
		up.Log.Debug("the upload goes on without a journal", "error", err)
		return nil
	}
	j := &journal{file: file, log: up.Log, known: make(map[int]journalLine)}
	requested := fmt.Sprintln(path, o.Size, o.ChunkSize, *cmp.Or(o.Replication, new(0)), o.Overwrite, o.conditions() != nil)
	lines := json.NewDecoder(io.LimitReader(file, maxJournal))
	if lines.Decode(&j.head) == nil && j.head.Asked == requested {
		for line := (journalLine{}); lines.Decode(&line) == nil && line.Chunk != nil; line = (journalLine{}) {
			j.known[line.Position] = line
		}
	}
	j.head.Asked = requested
	return j
}

// resume takes up the upload of the journal, if that is still open, with the chunks that enough
// DataNodes still hold. An error means that nobody could be asked.
func (u *Upload) resume(ctx context.Context, options Options) (bool, error) {
	j := u.journal
	if j == nil || len(j.known) == 0 {
		return false, nil
	}
	u.id = j.head.Upload
	positions := slices.Sorted(maps.Keys(j.known))
	chunks, sums := make([]protocol.CommittedChunk, len(positions)), make([][]byte, len(positions))
	for i, position := range positions {
		chunks[i], sums[i] = *j.known[position].Chunk, j.known[position].SHA256
	}
	var allocation protocol.Allocation
	holders, err := u.askHolders(ctx, time.Now().Add(u.by.Timeout), chunks)
	if err == nil {
		err = u.by.Names.Call(ctx, protocol.AddChunks, leader.Request{Args: []string{u.id.String()}, Body: protocol.AddChunksRequest{}, Out: &allocation})
	}
	if err != nil && (ctx.Err() != nil || waiting.Passes(err)) {
		j.keep()
		return false, err
	}
	clear(j.known)
	if err != nil || allocation.Path != j.head.Path.String() || u.take(&allocation, options, false) != nil {
		return false, nil
	}
	u.path = j.head.Path
	j.begin(u)
	for i, position := range positions {
		if chunks[i].Nodes = idsOf(holders[i]); len(holders[i]) >= u.minReplicas {
			j.known[position] = journalLine{position, &chunks[i], sums[i]}
			j.write(j.known[position])
			u.allocator.remaining--
		}
	}
	return true, nil
}

// begin writes the journal anew.
func (j *journal) begin(u *Upload) {
	if j != nil {
		j.head.Upload, j.head.Path = u.id, u.path
		j.check(cmp.Or(localfile.CutAt(j.file, 0), json.NewEncoder(j.file).Encode(j.head)))
	}
}

// record may be called by several goroutines: each line is one write.
func (j *journal) record(position int, chunk *protocol.CommittedChunk, data []byte) {
	if j != nil && chunk.Form != protocol.FormClaimed {
		j.write(journalLine{position, chunk, sha256Of(data)})
	}
}

func (j *journal) write(line journalLine) {
	j.check(json.NewEncoder(j.file).Encode(line))
	j.recorded.Store(true)
}

func sha256Of(data []byte) []byte {
	sum := sha256.Sum256(data)
	return sum[:]
}

// safe returns the chunk in which an earlier try has stored these bytes at this position, or nil.
func (j *journal) safe(position int, data []byte) *protocol.CommittedChunk {
	if j == nil {
		return nil
	}
	if line, ok := j.known[position]; ok && bytes.Equal(line.SHA256, sha256Of(data)) {
		return line.Chunk
	}
	return nil
}

// keep tells whether the journal has any chunks. If so, close leaves the file for a later try.
func (j *journal) keep() bool {
	if j != nil {
		j.kept = j.recorded.Load() || len(j.known) > 0
	}
	return j != nil && j.kept
}

func (j *journal) close() {
	if j == nil {
		return
	}
	if !j.kept {
		j.check(os.Remove(j.file.Name()))
	}
	j.check(owner.UnlockAndClose(j.file))
}

func (j *journal) check(err error) {
	if err != nil {
		j.log.Debug("the journal of an upload has failed", "error", err)
	}
}
