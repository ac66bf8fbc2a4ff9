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

// journal lets an interrupted upload resume. It is a local file of JSON lines: a journalHead, and then a journalLine
// for each chunk that is stored. It is only a hint: DataNodes confirm its chunks, and the source is read again and
// compared by SHA-256. So it is not synced, and its failure only means that more is sent again. The nil journal
// records nothing.
type journal struct {
	file     *os.File
	log      hclog.Logger
	head     journalHead
	known    map[int]journalLine // from earlier tries, by position
	recorded atomic.Bool         // this try has written a line for a chunk
	kept     bool                // close leaves the file for a later try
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

// openJournal opens the journal that the options name, or returns nil. It loads the chunks of an earlier try if that
// had the same path and options.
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
	replication := *cmp.Or(o.Replication, new(0))
	requested := fmt.Sprintln(path, o.Size, o.ChunkSize, replication, o.Overwrite, o.late())
	lines := json.NewDecoder(io.LimitReader(file, maxJournal))
	if lines.Decode(&j.head) == nil && j.head.Asked == requested {
		for {
			var line journalLine
			if lines.Decode(&line) != nil || line.Chunk == nil {
				break
			}
			j.known[line.Position] = line
		}
	}
	j.head.Asked = requested
	return j
}

// resume continues the upload that the journal names, if that is still open, and tells whether it did. It keeps the
// chunks that enough DataNodes still hold. It fails only if ctx has ended or the cluster cannot be asked for now;
// after any other error the caller begins a new upload.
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
	holders, err := u.askHolders(ctx, time.Now().Add(u.uploader.Timeout), chunks)
	if err == nil { // ask for no chunks, only to learn the upload's path and parameters
		request := leader.Request{Args: []string{u.id.String()}, Body: protocol.AddChunksRequest{}, Out: &allocation}
		err = u.uploader.Names.Call(ctx, protocol.AddChunks, request)
	}
	if err != nil && (ctx.Err() != nil || waiting.Passes(err)) {
		j.keep()
		return false, err
	}
	clear(j.known)
	if err != nil || allocation.Path != j.head.Path.String() {
		return false, nil
	}
	if u.applyAllocation(&allocation, options, uploadOnly) != nil {
		return false, nil
	}
	u.path = j.head.Path
	j.begin(u)
	for i, position := range positions {
		chunks[i].Nodes = idsOf(holders[i])
		if len(holders[i]) >= u.minReplicas {
			j.known[position] = journalLine{position, &chunks[i], sums[i]}
			j.write(j.known[position])
			u.allocator.remaining--
		}
	}
	return true, nil
}

// begin empties the file, and writes the head for u.
func (j *journal) begin(u *Upload) {
	if j != nil {
		j.head.Upload, j.head.Path = u.id, u.path
		truncateErr := localfile.CutAt(j.file, 0)
		writeErr := json.NewEncoder(j.file).Encode(j.head)
		j.logFailure(cmp.Or(truncateErr, writeErr))
	}
}

// record adds a line for a chunk that this upload has stored; a chunk that deduplication has found gets none.
// Several goroutines may call record at once, because each line is a single write.
func (j *journal) record(position int, chunk *protocol.CommittedChunk, data []byte) {
	if j != nil && chunk.Form != protocol.FormClaimed {
		j.write(journalLine{position, chunk, sha256Of(data)})
	}
}

func (j *journal) write(line journalLine) {
	j.logFailure(json.NewEncoder(j.file).Encode(line))
	j.recorded.Store(true)
}

func sha256Of(data []byte) []byte {
	sum := sha256.Sum256(data)
	return sum[:]
}

// lookup returns the chunk in which an earlier try has stored these bytes at this position, or nil.
func (j *journal) lookup(position int, data []byte) *protocol.CommittedChunk {
	if j == nil {
		return nil
	}
	if line, ok := j.known[position]; ok && bytes.Equal(line.SHA256, sha256Of(data)) {
		return line.Chunk
	}
	return nil
}

// keep makes close leave the file for a later try if the journal has any chunks, and tells whether it has.
func (j *journal) keep() bool {
	if j == nil {
		return false
	}
	j.kept = j.recorded.Load() || len(j.known) > 0
	return j.kept
}

func (j *journal) close() {
	if j == nil {
		return
	}
	if !j.kept {
		j.logFailure(os.Remove(j.file.Name()))
	}
	j.logFailure(owner.UnlockAndClose(j.file))
}

func (j *journal) logFailure(err error) {
	if err != nil {
		j.log.Debug("the journal of an upload has failed", "error", err)
	}
}
