package archive

import (
	"bytes"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"io"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"sync"
	"time"

	"filippo.io/age"
	"github.com/klauspost/compress/zstd"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

const (
	// maxObject bounds an object, stored or decompressed. The longest line of a page, that of a
	// file with 262,144 extents, has under 100 MiB.
	maxObject = 256 << 20
	saltBytes = 16
	// saltHeader begins a skippable zstd frame of saltBytes: its magic number and its length, both little-endian.
	saltHeader = "\x50\x2a\x4d\x18\x10\x00\x00\x00"
	// shortHash is how many digits of the SHA-256 end the name of a point or a checkpoint.
	shortHash = 16
)

// The zstd coders are shared. Their options are constant and valid, so making them never fails. A document is any
// object but a pack. blobDecoder decodes no more bytes than the capacity of the buffer that it is given.
var (
	encoder = sync.OnceValue(func() *zstd.Encoder {
		e, _ := zstd.NewWriter(nil, zstd.WithEncoderConcurrency(min(runtime.GOMAXPROCS(0), 8)), zstd.WithEncoderCRC(false), zstd.WithWindowSize(4<<20))
		return e
	})
	documentDecoder = sync.OnceValue(func() *zstd.Decoder {
		d, _ := zstd.NewReader(nil, zstd.WithDecoderMaxMemory(maxObject))
		return d
	})
	blobDecoder = sync.OnceValue(func() *zstd.Decoder {
		d, _ := zstd.NewReader(nil, zstd.WithDecoderMaxMemory(maxObject), zstd.WithDecodeAllCapLimit(true))
		return d
	})
)

// Hash is a SHA-256.
type Hash [sha256.Size]byte

func (h Hash) String() string { return hex.EncodeToString(h[:]) }

// MarshalText writes hexadecimal digits.
func (h Hash) MarshalText() ([]byte, error) { return hex.AppendEncode(nil, h[:]), nil }

// UnmarshalText undoes MarshalText.
func (h *Hash) UnmarshalText(text []byte) error {
	if len(text) != hex.EncodedLen(len(h)) {
		return errors.New("a SHA-256 has 64 digits")
	}
	_, err := hex.Decode(h[:], text)
	return err
}

// Archive is a store with the key of its objects. It is safe for concurrent use.
type Archive struct {
	Store     Store
	Key       *Key      // nil: not encrypted
	LockUntil time.Time // of the packs, pages and points that are written; zero for no lock
}

// Listing is the objects of a directory, by name.
type Listing map[string]Object

// Sorted returns them in the order of their names.
func (l Listing) Sorted() []Object {
	all := make([]Object, 0, len(l))
	for _, o := range l {
		all = append(all, o)
	}
	slices.SortFunc(all, func(a, b Object) int { return strings.Compare(a.Name, b.Name) })
	return all
}

const pointPattern = `\d{8}T\d{6}\.\d{3}Z-[0-9a-f]{16}`

var (
	hashName       = regexp.MustCompile(`^[0-9a-f]{64}$`)
	pointName      = regexp.MustCompile(`^` + pointPattern + `$`)
	checkpointName = regexp.MustCompile(`^(` + noPoint + `|` + pointPattern + `)-[0-9a-f]{16}$`)
)

// Named tells whether an object has a name that the archive's format allows in its directory. Any other object is
// foreign or an unfinished upload, and is never read.
func (o Object) Named() bool {
	switch o.Dir {
	case Points:
		return pointName.MatchString(o.Name)
	case Checkpoints:
		return checkpointName.MatchString(o.Name)
	}
	return hashName.MatchString(o.Name)
}

// List returns the objects of a directory that are Named.
func (a *Archive) List(ctx context.Context, dir string) (Listing, error) {
	all, err := a.Store.List(ctx, dir)
	if err != nil {
		return nil, err
	}
	listing := make(Listing, len(all))
	for _, o := range all {
		if o.Named() {
			listing[o.Name] = o
		}
	}
	return listing, nil
}

// IsDamage tells whether an error is about the content of the archive, and not about access to it.
func IsDamage(err error) bool { return dfs.CodeOf(err) == dfs.Corrupt }

// ErrKey is in the error for an object that is intact, but not written with the archive's Key.
var ErrKey = errors.New("the key does not fit")

// errUnreadable is in the error for an object that counts as damaged because the requests for it fail, rather than
// because its bytes are wrong.
var errUnreadable = errors.New("the store fails to return it")

// wrongKey returns an error that wraps ErrKey. dfs.Private keeps the text of ErrKey out of the message.
func wrongKey(o Object, why string) error {
	return dfs.Errorf(dfs.Invalid, "%s %s%w", o.Path(), why, dfs.Private(ErrKey, ""))
}

func damaged(o Object, format string, args ...any) error {
	return dfs.Errorf(dfs.Corrupt, "%s is damaged: "+format, append([]any{o.Path()}, args...)...)
}

func missing(dir, name string) error { return dfs.Errorf(dfs.Corrupt, "%s/%s is missing", dir, name) }

// builder collects the stored bytes of an object.
type builder struct {
	stored  bytes.Buffer
	content io.Writer // writes into stored; with a Key, it encrypts and must be closed
	size    int64     // of the content, before encryption
}

// newBuilder begins an object with a random salt. With a Key, all that is written to it is encrypted.
func (a *Archive) newBuilder(capacity int) (b *builder, err error) {
	b = new(builder)
	b.stored.Grow(capacity)
	b.content = &b.stored
	if a.Key != nil {
		if b.content, err = age.Encrypt(&b.stored, a.Key.recipient); err != nil {
			return nil, err
		}
	}
	salt := append([]byte(saltHeader), make([]byte, saltBytes)...)
	_, _ = rand.Read(salt[len(saltHeader):]) // never fails
	return b, b.write(salt)
}

func (b *builder) write(data []byte) error {
	n, err := b.content.Write(data)
	b.size += int64(n)
	return err
}

// put stores a built object. Its name is its hash or, if prefix is not empty, the prefix and the beginning of its
// hash. Checkpoints and notes are never locked.
func (a *Archive) put(ctx context.Context, dir, prefix string, b *builder) (Object, Hash, error) {
	if encrypter, ok := b.content.(io.Closer); ok {
		if err := encrypter.Close(); err != nil {
			return Object{}, Hash{}, err
		}
	}
	data := b.stored.Bytes()
	sum := Hash(sha256.Sum256(data))
	o := Object{Dir: dir, Name: sum.String(), Size: int64(len(data))}
	if prefix != "" {
		o.Name = prefix + "-" + o.Name[:shortHash]
	}
	until := a.LockUntil
	if dir == Checkpoints || dir == Notes {
		until = time.Time{}
	}
	err := a.Store.Put(ctx, o, data, until)
	if dfs.CodeOf(err) == dfs.Exists { // as after a retry whose first response was lost
		err = a.confirm(ctx, o, data)
	}
	return o, sum, err
}

// confirm returns nil if the object that already has the name of o holds exactly data.
func (a *Archive) confirm(ctx context.Context, o Object, data []byte) error {
	listing, err := a.List(ctx, o.Dir)
	if err != nil {
		return err
	}
	if existing, ok := listing[o.Name]; ok && existing.Size == o.Size {
		found, err := a.get(ctx, existing, 0, o.Size)
		if err != nil {
			return err
		}
		if bytes.Equal(found, data) {
			return nil
		}
	}
	return dfs.Errorf(dfs.Conflict, "%s exists with other content: somebody else writes to the target", o.Path())
}

// putDocument compresses and stores a text.
func (a *Archive) putDocument(ctx context.Context, dir, prefix string, text []byte) (Object, Hash, error) {
	if len(text) > maxObject {
		return Object{}, Hash{}, dfs.Errorf(dfs.TooLarge, "an object in %s would have %d bytes; the format allows %d", dir, len(text), maxObject)
	}
	b, err := a.newBuilder(0)
	if err != nil {
		return Object{}, Hash{}, err
	}
	if err := b.write(encoder().EncodeAll(text, nil)); err != nil {
		return Object{}, Hash{}, err
	}
	return a.put(ctx, dir, prefix, b)
}

// get reads the part of a range that lies within the object. If a pack or a page fails twice while the store
// otherwise works, get reports that as damage.
func (a *Archive) get(ctx context.Context, o Object, offset, length int64) ([]byte, error) {
	length = min(length, o.Size-offset)
	if length <= 0 {
		return nil, nil
	}
	data, err := a.Store.Get(ctx, o, offset, length)
	if dfs.CodeOf(err) == dfs.NotFound {
		return nil, missing(o.Dir, o.Name)
	}
	if err == nil || IsDamage(err) || errors.Is(err, ErrCold) {
		return data, err
	}
	// The request has failed for an unknown reason: an outage, or a fault of this one object.
	packOrPage := o.Dir == Packs || o.Dir == Pages
	if !packOrPage || !a.storeWorks(ctx) {
		return data, err
	}
	// The store works now, but an outage may just have ended. So try once more before blaming the object.
	data, retryErr := a.Store.Get(ctx, o, offset, length)
	if retryErr == nil || ctx.Err() != nil {
		return data, retryErr
	}
	return nil, dfs.Errorf(dfs.Corrupt, "%s is unreadable: %s%w", o.Path(), err, dfs.Private(errUnreadable, ""))
}

// storeWorks tells whether the store works in general, by reading one byte of the newest point. That distinguishes
// one bad object, as on a bad sector, from an outage.
func (a *Archive) storeWorks(ctx context.Context) bool {
	points, err := a.List(ctx, Points)
	if err != nil || len(points) == 0 {
		return false
	}
	_, err = a.Store.Get(ctx, points.Sorted()[len(points)-1], 0, 1)
	return err == nil && ctx.Err() == nil
}

// read returns the decrypted content of a whole object, after checking its hash against its name.
func (a *Archive) read(ctx context.Context, o Object) ([]byte, error) {
	if o.Size > maxObject {
		return nil, damaged(o, "it has %d bytes, more than the format allows", o.Size)
	}
	data, err := a.get(ctx, o, 0, o.Size)
	if err != nil {
		return nil, err
	}
	// A name is the whole hash, or ends in a dash and the beginning of the hash.
	hashInName := o.Name[strings.LastIndexByte(o.Name, '-')+1:]
	sum := Hash(sha256.Sum256(data))
	if !strings.HasPrefix(sum.String(), hashInName) {
		return nil, damaged(o, "its SHA-256 does not match its name")
	}
	switch encrypted := bytes.HasPrefix(data, []byte(ageMagic)); {
	case encrypted && a.Key == nil:
		return nil, wrongKey(o, "is encrypted; give --encryption-key")
	case !encrypted && a.Key != nil:
		return nil, wrongKey(o, "is not encrypted; leave out --encryption-key, or begin an encrypted archive in another place")
	case !encrypted:
		return data, nil
	}
	plain, size, err := age.DecryptReaderAt(bytes.NewReader(data), o.Size, a.Key.identities...)
	if _, wrong := errors.AsType[*age.NoIdentityMatchError](err); wrong {
		return nil, wrongKey(o, "is encrypted with another key than that of --encryption-key")
	}
	var content []byte
	if err == nil {
		content = make([]byte, size)
		_, err = io.ReadFull(io.NewSectionReader(plain, 0, size), content)
	}
	if err != nil {
		return nil, damaged(o, "%.200s", err)
	}
	return content, nil
}

// readDocument returns the text that putDocument has stored. The decoder skips the salt.
func (a *Archive) readDocument(ctx context.Context, o Object) ([]byte, error) {
	content, err := a.read(ctx, o)
	if err != nil {
		return nil, err
	}
	text, err := documentDecoder().DecodeAll(content, nil)
	if err != nil {
		return nil, damaged(o, "it cannot be decompressed: %s", err)
	}
	return text, nil
}
