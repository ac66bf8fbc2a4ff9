package envelope

import (
	"errors"
	"fmt"

	"github.com/dfs-go/dfs-go/fsm/access"
	"github.com/dfs-go/dfs-go/internal/codec"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/iam"
)

// The format is the first byte of a log entry. GroupFormat holds several entries. Each other format holds one
// command, and says which fields of Head come before it.
const (
	PlainFormat         = 1 // Number, Stamp and Request
	GroupFormat         = 2
	RequestDigestFormat = 3 // from level 2 on: PlainFormat with the Digest
	KeyedFormat         = 4 // from level 3 on: RequestDigestFormat with the caller's key
	ContextFormat       = 5 // from level 6 on: KeyedFormat with a credential and a context
	SessionFormat       = 6 // from level 8 on: ContextFormat with a session
	PurgingFormat       = 7 // from level 12 on: ContextFormat of a caller with PurgesTrash
)

// ErrUnknown means that the log was written by a newer version: going
// on without the command would make this copy of the state differ.
var ErrUnknown = errors.New("the log holds a command that this version does not know; upgrade this NameNode")

// ErrMalformed means that an entry is damaged.
var ErrMalformed = errors.New("malformed log entry")

// Head is what stands before the fields of a command.
type Head struct {
	Number  uint64        // of the command
	Stamp   int64         // the proposer's time, in Unix milliseconds
	Request dfs.RequestID // may be empty
	Digest  uint64        // a hash of what was asked; 0 when it is not known
	Caller  access.Caller // who has asked; zero for the cluster itself and its operator
}

// code writes or reads what stands between the format and the command.
func (h *Head) code(x *codec.Coder, format byte) {
	x.Uint(&h.Number)
	x.Int(&h.Stamp)
	x.RequestID(&h.Request)
	switch format {
	case RequestDigestFormat:
		x.Uint64(&h.Digest)
		if h.Digest == 0 { // Begin would have chosen PlainFormat
			x.Fail()
		}
	case KeyedFormat, ContextFormat, PurgingFormat:
		x.Uint64(&h.Digest)
		x.KeyID(&h.Caller.Key)
		x.Uint(&h.Caller.Generation)
	case SessionFormat:
		x.Uint64(&h.Digest)
		codec.Text(x, &h.Caller.Key, dfs.MaxNodeIDLength) // unlike x.KeyID, Text accepts the operator's empty key
		x.Uint(&h.Caller.Generation)
	}
	if format >= ContextFormat {
		codec.Text(x, &h.Caller.Credential, dfs.MaxAccessKeyID)
		codec.Text(x, &h.Caller.Context, iam.MaxContext)
	}
	if format == SessionFormat {
		x.Uint(&h.Caller.Session.Token)
		x.Bool(&h.Caller.Session.Exclusive)
		if h.Caller.Session.Token == 0 { // this format is only for callers with a session
			x.Fail()
		}
	}
}

// Begin begins an entry in the earliest format that can say all of h. The fields of the command
// are to be written next.
func (h *Head) Begin() *codec.Coder {
	format := byte(PlainFormat)
	switch {
	case h.Caller.Session != (dfs.Session{}):
		format = SessionFormat
	case h.Caller.PurgesTrash:
		format = PurgingFormat
	case h.Caller.Credential != "" || h.Caller.Context != "":
		format = ContextFormat
	case h.Caller != (access.Caller{}):
		format = KeyedFormat
	case h.Digest != 0:
		format = RequestDigestFormat
	}
	const initialCapacity = 128
	x := codec.Writer(append(make([]byte, 0, initialCapacity), format))
	h.code(x, format)
	return x
}

// Open reads the head of an entry of one command, whose fields are to be read next.
func (h *Head) Open(data []byte) (*codec.Coder, error) {
	if len(data) == 0 {
		return nil, ErrMalformed
	}
	format := data[0]
	if !isSingle(format) {
		return nil, fmt.Errorf("format %d: %w", format, ErrUnknown)
	}
	x := codec.Reader(data[1:])
	h.code(x, format)
	if x.Bad() {
		return nil, ErrMalformed
	}
	h.Caller.PurgesTrash = format == PurgingFormat // it is stored only as the format
	return x, nil
}

// NumberOf returns the number of the command that an entry asks for, without reading the rest.
func NumberOf(data []byte) (number uint64, ok bool) {
	if len(data) == 0 || !isSingle(data[0]) {
		return 0, false
	}
	x := codec.Reader(data[1:])
	x.Uint(&number)
	return number, !x.Bad()
}

// isSingle tells whether an entry of a format asks for one command.
func isSingle(format byte) bool {
	return format >= PlainFormat && format <= PurgingFormat && format != GroupFormat
}
