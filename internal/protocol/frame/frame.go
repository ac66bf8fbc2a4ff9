package frame

import (
	"cmp"
	"errors"
	"io"
	"slices"
	"strings"

	"github.com/dfs-go/dfs-go/internal/codec"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
)

const (
	// ContentType is that of a batch and of its response.
	ContentType = "application/x-dfs-batch"
	// HeaderReasons, with the value 1, says that the sender of a batch reads results that have a reason.
	HeaderReasons = "X-DFS-Reasons"
	// MaxItems is how many items a frame has at most.
	MaxItems = 64
	// MaxChunk is how many bytes a chunk in a frame has at most.
	MaxChunk = 16 << 10

	maxCode    = 64      // bytes
	maxMessage = 2 << 10 // bytes
	usualItem  = 256     // bytes, without the data of a chunk; only to size a buffer
)

// ErrAlone is the result of an item that the server did not process. The client must send it as a plain request.
var ErrAlone = errors.New("this request cannot be batched; send it alone")

// Result is what became of one item. Response counts only when Err is nil.
type Result[A any] struct {
	Response A
	Err      error
}

// Failed returns count results with the same error.
func Failed[A any](count int, err error) []Result[A] {
	return slices.Repeat([]Result[A]{{Err: err}}, count)
}

// Kind is a kind of batch, with requests of type Q and responses of type A. Its functions request and response each
// both encode and decode, depending on the direction of the codec.Coder.
type Kind[Q, A any] struct {
	Route    protocol.Route
	Alone    protocol.Route // the plain route that an item stands for; zero for IDs, which has none, and Changes, whose items name it
	request  func(*Q, *codec.Coder)
	response func(*A, *codec.Coder)
	earlier  *Kind[Q, A] // the version before this one; nil for version 1
}

func (k *Kind[Q, A]) version() byte {
	if k.earlier == nil {
		return 1
	}
	return k.earlier.version() + 1
}

// next returns the next version of a kind.
func (k Kind[Q, A]) next(request func(*Q, *codec.Coder), respond func(*A, *codec.Coder)) Kind[Q, A] {
	return Kind[Q, A]{k.Route, k.Alone, request, respond, &k}
}

// Of returns the version of the kind that a frame is in, to read it and to answer it.
func (k *Kind[Q, A]) Of(data []byte) *Kind[Q, A] {
	if len(data) > 0 && data[0] < k.version() && k.earlier != nil {
		return k.earlier.Of(data)
	}
	return k
}

// Encode makes a frame of 1 to MaxItems requests.
func (k *Kind[Q, A]) Encode(requests []Q) []byte { return encode(k.version(), requests, k.request) }

// Decode reads a frame of requests. The data of chunks is not copied. Errors: dfs.Invalid.
func (k *Kind[Q, A]) Decode(data []byte) ([]Q, error) { return decode(k.version(), data, k.request) }

// EncodeResults makes the frame that answers a batch. Errors lose their reasons.
func (k *Kind[Q, A]) EncodeResults(results []Result[A]) []byte {
	return encode(k.version(), results, k.result)
}

// EncodeWithReasons is EncodeResults for a batch with HeaderReasons.
func (k *Kind[Q, A]) EncodeWithReasons(results []Result[A]) []byte {
	return encode(k.version(), results, func(o *Result[A], x *codec.Coder) { k.resultWith(dfs.ReasonOf(o.Err), o, x) })
}

// ReadResults reads the response to count requests, which has length bytes. Errors: those
// of body, and dfs.Invalid.
func (k *Kind[Q, A]) ReadResults(body io.Reader, length int64, count int) ([]Result[A], error) {
	if length < 0 || length > k.Route.ResponseLimit.Bytes {
		return nil, dfs.Errorf(dfs.Invalid, "the response to a batch needs a length of at most %d bytes", k.Route.ResponseLimit.Bytes)
	}
	data := make([]byte, length)
	if _, err := io.ReadFull(body, data); err != nil {
		return nil, err
	}
	results, err := decode(k.version(), data, k.result)
	if err == nil && len(results) != count {
		return nil, dfs.Errorf(dfs.Invalid, "the response to a batch of %d items has %d results", count, len(results))
	}
	return results, err
}

// The first byte of a result.
const (
	done uint8 = iota
	refused
	alone // see ErrAlone
	refusedWithReason
)

func (k *Kind[Q, A]) result(o *Result[A], x *codec.Coder) { k.resultWith("", o, x) }

// resultWith encodes or decodes one result. When encoding, reason is sent with an error unless it is "". When
// decoding, the argument is ignored.
func (k *Kind[Q, A]) resultWith(reason dfs.Reason, o *Result[A], x *codec.Coder) {
	state, rejection := done, protocol.ErrorBody{}
	switch {
	case errors.Is(o.Err, ErrAlone):
		state = alone
	case o.Err != nil:
		state, rejection = refused, protocol.BodyOf(o.Err)
		limit := maxMessage
		if reason != "" {
			state, limit = refusedWithReason, maxMessage-1-dfs.MaxReasonLength // room for the reason and its length
		}
		rejection.Message = strings.ToValidUTF8(rejection.Message[:min(len(rejection.Message), limit)], "")
	}
	var read error
	switch codec.UpTo(x, &state, uint64(refusedWithReason)); state {
	case done:
		k.response(&o.Response, x)
	case refused, refusedWithReason:
		codec.Text(x, &rejection.Code, maxCode)
		codec.Text(x, &rejection.Message, maxMessage)
		if state == refusedWithReason {
			codec.Text(x, &rejection.Reason, dfs.MaxReasonLength)
		}
		rejection.Code = cmp.Or(rejection.Code, dfs.Internal) // the empty code means success
		read = rejection.Err()
	case alone:
		read = ErrAlone
	}
	if x.Reads() {
		o.Err = read
	}
}

func encode[T any](version byte, items []T, code func(*T, *codec.Coder)) []byte {
	size := usualItem * len(items)
	for i := range items {
		switch item := any(&items[i]).(type) {
		case *Chunk:
			size += len(item.Data)
		case *Result[[]byte]:
			size += len(item.Response)
		}
	}
	x := codec.Writer(append(make([]byte, 0, size), version))
	codec.ListUpTo(x, &items, MaxItems, code)
	return x.Bytes()
}

func decode[T any](version byte, data []byte, code func(*T, *codec.Coder)) (items []T, err error) {
	if len(data) == 0 || data[0] != version {
		return nil, dfs.Errorf(dfs.Invalid, "this is not a batch of version %d; docs/dev/internal-api.md describes the format", version)
	}
	x := codec.Reader(data[1:])
	if codec.ListUpTo(x, &items, MaxItems, code); !x.Done() || len(items) == 0 {
		return nil, dfs.Errorf(dfs.Invalid, "the batch is damaged, or does not have 1 to %d items; docs/dev/internal-api.md describes the format", MaxItems)
	}
	return items, nil
}
