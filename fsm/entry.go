package fsm

import (
	"errors"
	"fmt"
	"time"

	"github.com/dfs-go/dfs-go/fsm/access"
	"github.com/dfs-go/dfs-go/internal/codec"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// The first byte of an entry: of one command, of a group of such entries, or of one
// command with the digest of what was asked, or with that and the key that has asked.
const (
	entryFormat = 1
	groupFormat = 2
	askedFormat = 3 // from level 2 on
	keyedFormat = 4 // from level 3 on
)

// MaxGroup is how many commands one entry may carry. Whoever reads waits while
// they are applied.
const MaxGroup = 256

// GroupOverhead is how many bytes at most a group takes for each of its
// commands, beyond those of the command's own entry.
const GroupOverhead = 8

// maxVersionLength bounds, in bytes, the name of a version.
const maxVersionLength = 64

// entry is a log entry: a command, the time its proposer stamped on it, and
// the request that asked for it (may be empty).
type entry struct {
	number  number
	stamp   int64 // Unix milliseconds
	request dfs.RequestID
	digest  uint64 // of what was asked; 0 when it is not known
	caller  access.Caller
	command Command
}

// code writes or reads what stands between the format and the command.
func (e *entry) code(x *codec.Coder, format byte) {
	x.Uint((*uint64)(&e.number))
	x.Int(&e.stamp)
	x.RequestID(&e.request)
	switch format {
	case askedFormat:
		if x.Uint64(&e.digest); e.digest == 0 {
			x.Fail()
		}
	case keyedFormat:
		x.Uint64(&e.digest)
		x.KeyID(&e.caller.Key)
		x.Uint(&e.caller.Generation)
	}
}

// Asked is a request: its ID, and a digest of all that its caller sent, 0 when that
// is not known. The zero Asked is nobody's: a duty of the leader.
type Asked struct {
	ID     dfs.RequestID
	Digest uint64
	By     access.Caller
}

// Encode makes the log entry that asks for command on behalf of request (may
// be empty), stamped with the proposer's time.
func Encode(command Command, request dfs.RequestID, stamp time.Time) []byte {
	return EncodeAsked(command, Asked{ID: request}, stamp)
}

// EncodeAsked is Encode for a request that may have a digest, which only a state of
// level 2 can take, and a key, which only one of level 3 has.
func EncodeAsked(command Command, request Asked, stamp time.Time) []byte {
	e := entry{number: numberOf(command), stamp: stamp.UnixMilli(), request: request.ID, digest: request.Digest, caller: request.By}
	format := byte(entryFormat)
	if e.caller != (access.Caller{}) {
		format = keyedFormat
	} else if e.digest != 0 {
		format = askedFormat
	}
	x := codec.Writer(append(make([]byte, 0, 128), format))
	e.code(x, format)
	command.code(x)
	return x.Bytes()
}

// EncodeGroup makes one log entry of 1 to MaxGroup entries from Encode. They take
// effect in their order, each as if it stood alone.
func EncodeGroup(entries [][]byte) []byte {
	if len(entries) == 1 {
		return entries[0]
	}
	size := GroupOverhead
	for _, entry := range entries {
		size += len(entry) + GroupOverhead
	}
	x := codec.Writer(append(make([]byte, 0, size), groupFormat))
	x.Length(len(entries))
	for _, entry := range entries {
		x.Raw(&entry)
	}
	return x.Bytes()
}

// errUnknownCommand means that the log was written by a newer version: going
// on without the command would make this copy of the state differ.
var errUnknownCommand = errors.New("the log holds a command that this version does not know; upgrade this NameNode")

var errMalformed = errors.New("malformed log entry")

// decodeEntries decodes an entry of one command or of a group.
func decodeEntries(data []byte) ([]entry, error) {
	return decodeSome(data, func(number) bool { return true })
}

// decodeSome is decodeEntries, of the commands that are wanted only.
func decodeSome(data []byte, wanted func(number) bool) ([]entry, error) {
	if len(data) == 0 || data[0] != groupFormat {
		if !isWanted(data, wanted) {
			return nil, nil
		}
		e, err := decodeEntry(data)
		return []entry{e}, err
	}
	x := codec.Reader(data[1:])
	count := x.Length(0)
	if count == 0 || count > MaxGroup {
		return nil, errMalformed
	}
	entries := make([]entry, 0, count)
	for i := range count {
		var part []byte
		if x.Raw(&part); x.Bad() {
			return nil, errMalformed
		}
		if len(part) > 0 && part[0] == groupFormat {
			return nil, errMalformed // groups are not nested
		}
		if !isWanted(part, wanted) {
			continue
		}
		e, err := decodeEntry(part)
		if err != nil {
			return nil, fmt.Errorf("command %d of %d: %w", i+1, count, err)
		}
		entries = append(entries, e)
	}
	if !x.Done() {
		return nil, errMalformed
	}
	return entries, nil
}

// isWanted looks at the number of a command. What has none is for decodeEntry to
// refuse.
func isWanted(data []byte, wanted func(number) bool) bool {
	if len(data) == 0 || !isSingle(data[0]) {
		return true
	}
	x := codec.Reader(data[1:])
	var n number
	x.Uint((*uint64)(&n))
	return x.Bad() || wanted(n)
}

// isSingle tells whether an entry of a format asks for one command.
func isSingle(format byte) bool {
	return format == entryFormat || format == askedFormat || format == keyedFormat
}

func decodeEntry(data []byte) (entry, error) {
	if len(data) == 0 {
		return entry{}, errMalformed
	}
	if !isSingle(data[0]) {
		return entry{}, fmt.Errorf("format %d: %w", data[0], errUnknownCommand)
	}
	x := codec.Reader(data[1:])
	var e entry
	if e.code(x, data[0]); x.Bad() {
		return entry{}, errMalformed
	}
	if e.number >= number(len(kinds)) || kinds[e.number].create == nil {
		return entry{}, fmt.Errorf("command %d: %w", e.number, errUnknownCommand)
	}
	e.command = kinds[e.number].create()
	e.command.code(x)
	if !x.Done() {
		return entry{}, errMalformed
	}
	if raise, ok := e.command.(*RaiseLevel); ok && raise.Level > MaxLevel {
		return entry{}, tooNew(raise.Level, raise.Needs)
	}
	return e, nil
}

// Check tells whether an entry from Encode can be decoded. A log that holds one
// which cannot stops every NameNode, so nobody proposes it before it was checked.
func Check(data []byte) error {
	if _, err := decodeEntry(data); err != nil {
		return dfs.Errorf(dfs.Invalid, "the change cannot be written into the log: %w", err)
	}
	return nil
}

// CheckGroup tells whether an entry of the log, with one command or several, is
// one that some version can read. One that is damaged is to be refused before it
// is in the log, where it would stop every NameNode; one that only a later version
// can read is not damaged, and stops those that cannot.
func CheckGroup(data []byte) error {
	_, err := decodeEntries(data)
	if err == nil || Newer(err) {
		return nil
	}
	return dfs.Errorf(dfs.Invalid, "the entry is damaged: %w", err)
}
