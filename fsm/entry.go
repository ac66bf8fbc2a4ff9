package fsm

import (
	"fmt"
	"time"

	"github.com/dfs-go/dfs-go/fsm/access"
	"github.com/dfs-go/dfs-go/fsm/internal/envelope"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// MaxGroup is how many commands one entry may carry.
const MaxGroup = envelope.MaxGroup

// GroupOverhead is how many bytes at most a group adds for each of its commands.
const GroupOverhead = envelope.GroupOverhead

// maxVersionLength bounds, in bytes, the name of a version.
const maxVersionLength = 64

// entry is a log entry of one command.
type entry struct {
	envelope.Head
	command Command
}

// RequestInfo identifies a request: its ID, a digest of all that its caller sent (0 when unknown), and the caller.
// The zero RequestInfo stands for a task of the leader itself.
type RequestInfo struct {
	ID     dfs.RequestID
	Digest uint64
	By     access.Caller
}

// Encode makes the log entry that asks for command on behalf of request (may
// be empty), stamped with the proposer's time.
func Encode(command Command, request dfs.RequestID, stamp time.Time) []byte {
	return EncodeRequest(command, RequestInfo{ID: request}, stamp)
}

// EncodeRequest is Encode with all details of the request. Its digest needs a state of level 2, and its caller a state
// of level 3.
func EncodeRequest(command Command, request RequestInfo, stamp time.Time) []byte {
	h := envelope.Head{Number: numberOf(command), Stamp: stamp.UnixMilli(), Request: request.ID, Digest: request.Digest, Caller: request.By}
	x := h.Begin()
	command.code(x)
	return x.Bytes()
}

// EncodeGroup makes one log entry of 1 to MaxGroup entries from Encode. They take
// effect in their order, each as if it stood alone.
func EncodeGroup(entries [][]byte) []byte { return envelope.Join(entries) }

// decodeEntries decodes an entry of one command or of a group.
func decodeEntries(data []byte) ([]entry, error) {
	return decodeSome(data, func(number) bool { return true })
}

// decodeSome is decodeEntries, but skips the commands whose number wanted rejects.
func decodeSome(data []byte, wanted func(number) bool) ([]entry, error) {
	if !envelope.IsGroup(data) {
		if !isWanted(data, wanted) {
			return nil, nil
		}
		e, err := decodeEntry(data)
		return []entry{e}, err
	}
	group, err := envelope.OpenGroup(data)
	if err != nil {
		return nil, err
	}
	entries := make([]entry, 0, group.Count)
	for i := range group.Count {
		part, err := group.Next()
		if err != nil {
			return nil, err
		}
		if !isWanted(part, wanted) {
			continue
		}
		e, err := decodeEntry(part)
		if err != nil {
			return nil, fmt.Errorf("command %d of %d: %w", i+1, group.Count, err)
		}
		entries = append(entries, e)
	}
	if !group.Done() {
		return nil, envelope.ErrMalformed
	}
	return entries, nil
}

// isWanted tells whether wanted accepts the number of an encoded command. Data without a readable number counts as
// wanted, so that decodeEntry refuses it.
func isWanted(data []byte, wanted func(number) bool) bool {
	n, ok := envelope.NumberOf(data)
	return !ok || wanted(n)
}

func decodeEntry(data []byte) (entry, error) {
	var e entry
	x, err := e.Open(data) // reads the head into e, and leaves x at the command's body
	if err != nil {
		return entry{}, err
	}
	if e.Number >= number(len(kinds)) || kinds[e.Number].create == nil {
		return entry{}, fmt.Errorf("command %d: %w", e.Number, envelope.ErrUnknown)
	}
	e.command = kinds[e.Number].create()
	e.command.code(x)
	if !x.Done() {
		return entry{}, envelope.ErrMalformed
	}
	// A level that this version does not know counts as undecodable, so that the machine halts before it gets there.
	if raise, ok := e.command.(*RaiseLevel); ok {
		if err := checkLevel(raise.Level, raise.Needs); err != nil {
			return entry{}, err
		}
	}
	return e, nil
}

// Check refuses an entry from Encode that cannot be decoded. In the log, such an entry would stop every NameNode, so
// each entry is checked before it is proposed.
func Check(data []byte) error {
	if _, err := decodeEntry(data); err != nil {
		return dfs.Errorf(dfs.Invalid, "the change cannot be written into the log: %w", err)
	}
	return nil
}

// CheckGroup tells whether a log entry, with one command or several, is one that some version can read. A damaged
// entry must be refused before it is in the log, where it would stop every NameNode. An entry that only a later
// version can read is not damaged: it passes, and stops only the NameNodes that cannot read it.
func CheckGroup(data []byte) error {
	_, err := decodeEntries(data)
	if err == nil || Newer(err) {
		return nil
	}
	return dfs.Errorf(dfs.Invalid, "the entry is damaged: %w", err)
}
