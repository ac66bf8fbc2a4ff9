package s3import

import (
	"bytes"
	"context"
	"fmt"
	"hash/maphash"
	"io"
	"maps"
	"slices"
	"strings"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/rpc/s3client"
	"github.com/dfs-go/dfs-go/internal/s3meta"
)

// keySet remembers keys by their 64-bit hashes. The two listings cannot be merged instead,
// because not every store lists in byte order.
type keySet struct {
	seed   maphash.Seed
	hashes map[uint64]struct{}
}

func (s *keySet) add(key string) { s.hashes[maphash.String(s.seed, key)] = struct{}{} }

func (s *keySet) has(key string) bool {
	_, found := s.hashes[maphash.String(s.seed, key)]
	return found
}

const onlyHere = "is only here: it was deleted at the source, or written here"

// verify names every difference between a bucket and its copy.
func (b *bucket) verify(ctx context.Context, s *settings) error {
	seen := &keySet{maphash.MakeSeed(), make(map[uint64]struct{})}
	if err := b.importKeys(ctx, seen); err != nil {
		return err
	}
	if err := b.nameSkipped(ctx, seen); err != nil {
		return err
	}
	dir, err := b.cluster.Stat(ctx, b.dir)
	if absent(err) {
		b.fail(differs("s3://%s: %s is missing", b.name, b.dir))
		return nil
	} else if err != nil {
		return err
	}
	for _, one := range b.pairSettings(ctx, s, dir) {
		if one.source != one.here {
			b.fail(differs("s3://%s: %s: %.200q at the source, and %.200q here", b.name, one.name, one.source, one.here))
		}
	}
	remedy := "dfs rm"
	if b.versioned {
		remedy = "dfs versions rm --all"
	}
	for o, err := range b.to.List(ctx, client.ListObjectsOptions{Versions: b.versioned}) {
		if err != nil {
			return err
		}
		if !seen.has(o.Key) {
			seen.add(o.Key) // once for all its versions
			b.fail(differs("%.300q in %s %s; '%s' removes it", o.Key, b.dir, onlyHere, remedy))
		}
	}
	return nil
}

// nameSkipped reports the keys that the import's listing has missed. It lists the source with another operation, so
// that the two listings share no blind spot.
func (b *bucket) nameSkipped(ctx context.Context, seen *keySet) error {
	for v, err := range s3client.ObjectsByMarker(ctx, b.s3, b.name, b.Prefix) {
		if err != nil {
			return sourceError("s3://"+b.name+" cannot be listed a second time", err)
		}
		if v.Key != b.Prefix && !seen.has(b.key(v)) {
			seen.add(b.key(v))
			b.fail(differs("%.300q: only a second listing has it: it was written just now, or the listing that an import goes by skips it", b.url(v)))
		}
	}
	return nil
}

// nameOtherBuckets warns of buckets that were imported earlier, and that the source no longer lists.
func (m *importer) nameOtherBuckets(ctx context.Context, listed map[string]string) error {
	for entry, err := range m.cluster.List(ctx, m.Dir) {
		if absent(err) { // each bucket has been named as missing
			return nil
		} else if err != nil {
			return err
		}
		_, imported := entry.Attributes.Get(attrImported)
		if _, atSource := listed[entry.Name]; imported && !atSource {
			m.warn("%s was imported, and this source does not list it: it was deleted there, or came from another", entry.Path)
		}
	}
	return nil
}

// verifyKey pairs the source's versions of a key with their copies, in order. there is the versions in this cluster.
func (b *bucket) verifyKey(ctx context.Context, versions []s3client.Version, there []client.Object) error {
	var others []client.Object // versions that only this cluster has
	for _, v := range versions {
		var err error
		switch i := slices.IndexFunc(there, func(o client.Object) bool { return same(v, o) }); {
		case i >= 0:
			err = b.compare(ctx, v, there[i])
			others = append(others, there[:i]...)
			there = there[i+1:]
		case b.versioned || len(there) == 0 || there[0].DeleteMarker:
			err = differs("it is missing")
		default: // without versioning: the one object here differs
			etag, _ := there[0].Attributes.Get(dfs.AttrETag)
			err = differs("its size, ETag and time are %d, %.80q and %s at the source, and %d, %.80q and %s here",
				v.Size, v.ETag, dfs.FormatTime(v.Modified), there[0].Size, etag, dfs.FormatTime(there[0].MTime))
		}
		if err == nil {
			b.count(func(r *Result) { r.Equal++ })
		}
		if err := b.fatalError(v, err); err != nil {
			return err
		}
	}
	if b.versioned {
		for _, o := range append(others, there...) {
			b.fail(differs("version %s of %.300q in %s %s", o.VersionID, o.Key, b.dir, onlyHere))
		}
	}
	return nil
}

// compare reads a version on both sides.
func (b *bucket) compare(ctx context.Context, v s3client.Version, there client.Object) error {
	if v.DeleteMarker {
		return nil
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	r, err := b.open(ctx, v)
	if err != nil {
		return err
	}
	want, err := r.describe(ctx)
	if err != nil {
		return err
	}
	lock, err := b.sourceLock(ctx, v)
	if err != nil {
		return err
	}
	file, there, err := b.to.Open(ctx, b.key(v), there.VersionID)
	if err != nil {
		return err
	}
	content := io.Reader(strings.NewReader(""))
	if file != nil {
		defer file.Close() // only read from
		content = file
	}
	have := s3meta.Metadata(maps.Collect(there.Attributes.All()))
	if r.checksum.Value != "" && s3meta.ChecksumOf(there.Attributes).Value == "" {
		b.checksumsMissing.Do(func() { b.warn("%s has objects without their S3 checksums, which dfs 0.6.0 did not import", b.dir) })
		have.SetChecksum(r.checksum)
		delete(want, s3meta.AttrPartSums)
	}
	differences := compareAttributes(want, have)
	if retention, hold := weaker(there.Lock, lock); retention || hold {
		differences = append(differences, "its retention or legal hold is missing")
	}
	if retention, hold := weaker(lock, there.Lock); b.locks && (retention || hold) {
		differences = append(differences, "the copy has a retention or a legal hold that the source does not show")
	}
	if err := sameContent(r, content, v.Size); err != nil && concernsOneItem(err) {
		differences = append(differences, err.Error())
	} else if err != nil {
		return err
	}
	if len(differences) > 0 {
		return differs("%s", strings.Join(differences, "; "))
	}
	return nil
}

func compareAttributes(want, have s3meta.Metadata) (differences []string) {
	for name := range have {
		if _, known := want[name]; !known && s3meta.IsUser(name) {
			differences = append(differences, fmt.Sprintf("only the copy has %.80s", name))
		}
	}
	for name := range want {
		if have[name] != want[name] {
			differences = append(differences, fmt.Sprintf("%.80s is %.200q at the source, and %.200q here", name, want[name], have[name]))
		}
	}
	slices.Sort(differences)
	return differences
}

func sameContent(source, here io.Reader, size int64) error {
	a, b := make([]byte, min(size+1, 256<<10)), make([]byte, min(size+1, 256<<10)) // size+1, so that a small object ends with a short read
	for offset := int64(0); ; {
		n, errThere := io.ReadFull(source, a)
		m, errHere := io.ReadFull(here, b)
		for _, err := range []error{errThere, errHere} {
			if err != nil && err != io.EOF && err != io.ErrUnexpectedEOF {
				return err
			}
		}
		if !bytes.Equal(a[:n], b[:m]) {
			return differs("its content differs, at or after byte %d", offset)
		}
		if offset += int64(n); n < len(a) {
			return nil
		}
	}
}
