package request

import (
	"strings"
	"unicode/utf8"

	"github.com/dfs-go/dfs-go/fsm/chunk"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// MaxSentence is how many bytes of a rejection's message are remembered from level 2 on. The same bound holds for
// the directory that a quota rejection names. File names and request IDs are bounded too, so all remembered
// responses take 100 MiB at most.
const MaxSentence = 160

// Result is the typed result of a command that was carried out. Only the
// fields that the command speaks of are set.
type Result struct {
	Index         uint64          // log index of the entry that took effect
	Upload        dfs.UploadID    // BeginUpload, AddChunks, Commit; ReserveChunks: the pool
	First         dfs.ChunkID     // first of the allocated chunks; DropLost: the last that was looked at
	Count         int             // how many were allocated, from First on
	Path          string          // Commit, PutFile: where the file appeared; only its name when Parent says the rest
	Parent        uint64          // Commit, PutFile, of a remembered response: the inode of the directory
	Size          int64           // Commit, PutFile: bytes
	NeedInventory []chunk.NodeNum // Heartbeats: nodes whose reports do not add up
	Node          chunk.NodeNum   // RegisterNode
	More          bool            // Purge, Copy, SweepNode, DropLost: there is more to do
	ID            uint64          // from level 4 on. Commit, PutFile, Copy: the version that was made; TakeLease, an unfinished Copy: the token; Pin: the inode
	Version       dfs.VersionID   // from level 6 on: of the object that was made, changed or deleted
	Marker        bool            // DeleteObject: that version is a delete marker
}

// Response is the remembered response to a mutation.
type Response struct {
	ID      dfs.RequestID
	Index   uint64 // log index
	Digest  uint64 // of what was asked; 0 when it is not known
	Command uint64 // its number in the log
	Result  Result
	Err     *dfs.Error // nil unless it was refused
}

// Shorten cuts the parts of a response that may be long, before it is remembered. If Result.Parent is set, only the
// last name of Result.Path is kept, because the rest can be looked up from the parent's inode.
func (r *Response) Shorten() {
	if r.Result.Parent != 0 {
		name := r.Result.Path[strings.LastIndexByte(r.Result.Path, '/')+1:]
		r.Result.Path = strings.Clone(name) // so that the memory of the whole path is freed
	}
	r.Result.NeedInventory = nil
	if r.Err == nil {
		return
	}
	r.Err.Message = shortened(r.Err.Message)
	if r.Err.Quota != nil && len(r.Err.Quota.Dir) > MaxSentence {
		r.Err.Quota = nil
	}
}

// shortened takes the middle out of a long sentence: what it is about stands at the
// beginning, and what to do at the end.
func shortened(sentence string) string {
	if len(sentence) <= MaxSentence {
		return sentence
	}
	const gap = " ... "
	const half = (MaxSentence - len(gap)) / 2
	cutFrom, cutTo := half, len(sentence)-half
	for !utf8.RuneStart(sentence[cutFrom]) {
		cutFrom--
	}
	for !utf8.RuneStart(sentence[cutTo]) {
		cutTo++
	}
	return sentence[:cutFrom] + gap + sentence[cutTo:]
}
