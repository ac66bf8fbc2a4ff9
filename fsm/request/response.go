package request

import (
	"strings"
	"unicode/utf8"

	"github.com/dfs-go/dfs-go/fsm/chunk"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// MaxSentence is how many bytes of the sentence of a rejection are remembered from
// level 2 on. It also bounds the directory of a quota. With that, a name of dfs.MaxNameLength
// bytes at most, and an ID of dfs.MaxRequestIDLength, all responses take 100 MiB at most.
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

// Shorten drops from a response what may be long. The path of a file is found again
// by its directory.
func (r *Response) Shorten() {
	if r.Result.Parent != 0 {
		r.Result.Path = strings.Clone(r.Result.Path[strings.LastIndexByte(r.Result.Path, '/')+1:])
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
	const gap, half = " ... ", (MaxSentence - 5) / 2
	begin, end := half, len(sentence)-half
	for !utf8.RuneStart(sentence[begin]) {
		begin--
	}
	for !utf8.RuneStart(sentence[end]) {
		end++
	}
	return sentence[:begin] + gap + sentence[end:]
}
