package fsm

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/dfs-go/dfs-go/fsm/access"
	"github.com/dfs-go/dfs-go/fsm/tree"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

func objectRig(t testing.TB) *rig {
	r := newRig(t)
	r.must(&RaiseLevel{Level: ObjectsLevel, Needs: "0.6.0"})
	r.nodes(2)
	return r
}

// putKey makes an empty object.
func (r *rig) putKey(bucket, key, etag string) *PutFile {
	conditions := &dfs.Conditions{Attributes: attributes(r.t, "etag", etag), Object: &dfs.ObjectConditions{Key: key}}
	return &PutFile{Path: r.path(bucket), Replication: 2, ChunkSize: testChunkSize, Overwrite: true, Conditions: conditions}
}

// objects goes through a listing in pages of a size.
func (r *rig) objects(bucket string, q tree.ObjectQuery, size int) (all []Object) {
	r.t.Helper()
	for s := r.m.Freeze(); ; {
		end := len(all) + size
		next, err := s.ListObjects(r.path(bucket), q, func(o Object) bool {
			if len(all) == end {
				return false
			}
			all = append(all, o)
			return true
		})
		if err != nil || len(all) > 1<<20 {
			r.t.Fatalf("after %d objects: %v", len(all), err)
		}
		if next == nil {
			return all
		}
		q.After = *next
	}
}

func (r *rig) versions(bucket string) []Object {
	return r.objects(bucket, tree.ObjectQuery{Versions: true}, 1000)
}

// modelVersion is a version as Amazon describes it. A delete marker has no ETag.
type modelVersion struct {
	id   dfs.VersionID
	etag string
}

// modelBucket has the versions of each key, the newest first.
type modelBucket struct {
	versioning string
	keys       map[string][]modelVersion
}

func (m *modelBucket) remove(key string, id dfs.VersionID) {
	if m.keys[key] = slices.DeleteFunc(m.keys[key], func(v modelVersion) bool { return v.id == id }); len(m.keys[key]) == 0 {
		delete(m.keys, key)
	}
}

func (m *modelBucket) add(key, etag string, id dfs.VersionID) {
	if m.versioning != dfs.VersioningEnabled {
		id = dfs.NullVersion
		m.remove(key, id)
	}
	if etag != "" || m.versioning != "" {
		m.keys[key] = slices.Insert(m.keys[key], 0, modelVersion{id, etag})
	}
}

func (m *modelBucket) list(q tree.ObjectQuery) (lines []string) {
	for _, key := range slices.Sorted(maps.Keys(m.keys)) {
		for i, v := range m.keys[key] {
			if !strings.HasPrefix(key, q.Prefix) || !q.Versions && (i > 0 || v.etag == "") {
				continue
			}
			if m.versioning == "" {
				v.id = 0
			}
			common := dfs.CommonPrefix(key, q.Prefix, q.Delimiter)
			if common == "" && key > q.After.Key {
				lines = append(lines, fmt.Sprintf("%q %s %q %t", key, v.id, v.etag, i == 0))
			} else if common != "" && common > q.After.Key {
				lines = append(lines, fmt.Sprintf("%q", common))
			}
		}
	}
	return slices.Compact(lines)
}

func linesOf(objects []Object) (lines []string) {
	for _, o := range objects {
		if etag, _ := o.Attributes.Get("etag"); o.Prefix {
			lines = append(lines, fmt.Sprintf("%q", o.Name))
		} else {
			lines = append(lines, fmt.Sprintf("%q %s %q %t", o.Name, o.VersionID, etag, o.Latest))
		}
	}
	return lines
}

// TestObjectsAgainstASortedMap puts and deletes random keys and versions, by key and by path, in
// every state of versioning, and compares lookups and listings at every page size with a model.
func TestObjectsAgainstASortedMap(t *testing.T) {
	d := newDriver(t, nil)
	segments := []string{"a", "a", "a", "b", "a-b", "a.", "", "..", ".snapshot", ".multipart", "~s3~a", "~s3~", "~z", "\x01", strings.Repeat("é", 130)}
	randomKey := func() string {
		names := make([]string, 1+d.rng.IntN(3))
		for i := range names {
			names[i] = segments[d.rng.IntN(len(segments))]
		}
		if d.chance(400) {
			return strings.Repeat("a/", 260) + names[0]
		}
		return strings.Join(names, "/") + strings.Repeat("/", max(0, 1-len(names[0])))
	}
	for range 1 + *stepsFlag/300 {
		r, name, m := objectRig(t), "/bucket", &modelBucket{keys: make(map[string][]modelVersion)}
		bucket := r.path(name)
		r.mkdir(name)
		for step := range 200 {
			key, etag := randomKey(), fmt.Sprint("e", step)
			if known := slices.Sorted(maps.Keys(m.keys)); len(known) > 0 && d.chance(2) {
				key = known[d.rng.IntN(len(known))]
			}
			view, _ := r.m.Freeze().As(access.Caller{})
			current, missing := view.Object(ObjectRef{Bucket: bucket, Key: key})
			switch choice := d.rng.IntN(100); {
			case choice < 2 && step > 40:
				m.versioning = []string{dfs.VersioningEnabled, dfs.VersioningEnabled, dfs.VersioningSuspended}[d.rng.IntN(3)]
				r.must(&SetBucket{bucket, dfs.BucketConfig{Versioning: m.versioning}})
			case choice < 45:
				put := r.putKey(name, key, etag)
				if d.chance(2) {
					pool := r.reserve(1)
					put.Pool, put.Chunk = pool.pool, stored(pool.chunks...)[0]
				}
				m.add(key, etag, r.must(put).Version)
			case choice < 60:
				m.add(key, "", r.must(&DeleteObject{Bucket: bucket, Key: key}).Version)
			case choice < 85 && len(m.keys[key]) > 0:
				id := m.keys[key][sometimes(d, 2, d.rng.IntN(len(m.keys[key])))].id
				r.must(&DeleteObject{ObjectRef: ObjectRef{bucket, key, id}, Trash: d.chance(2)})
				m.remove(key, id)
			case choice < 95 && missing == nil && !current.Marker && !current.Directory: // by path, in place or anew
				conditions := &dfs.Conditions{Attributes: attributes(t, "etag", etag), Append: d.chance(2)}
				m.add(key, etag, r.must(&PutFile{Path: r.path(current.Path), Replication: 2, ChunkSize: testChunkSize, Overwrite: true, Conditions: conditions}).Version)
			case choice < 96:
				r.m = restored(t, r.m)
			}
			r.compareKey(bucket, m, key)
			if step%10 == 0 {
				whole := randomKey()
				q := tree.ObjectQuery{Prefix: sometimes(d, 2, strings.ToValidUTF8(whole[:d.rng.IntN(len(whole))], "")), Delimiter: []string{"", "/", "/", "a", "//"}[d.rng.IntN(5)], Versions: d.chance(2)}
				if after := randomKey(); d.chance(3) && (!strings.HasPrefix(after, q.Prefix) || dfs.CommonPrefix(after, q.Prefix, q.Delimiter) == "") {
					q.After.Key = after
				}
				for _, size := range []int{1, 2, 3, 7, 1000} {
					if got, want := linesOf(r.objects(name, q, size)), m.list(q); !slices.Equal(got, want) {
						t.Fatalf("%s, %+v in pages of %d:\n%s\nwant\n%s", m.versioning, q, size, strings.Join(got, "\n"), strings.Join(want, "\n"))
					}
				}
			}
		}
		r.check()
		for key, versions := range m.keys {
			for _, v := range versions {
				r.must(&DeleteObject{ObjectRef: ObjectRef{bucket, key, v.id}})
			}
		}
		r.must(&Delete{Path: bucket}) // nothing is left, not even a directory
	}
}

func (r *rig) compareKey(bucket dfs.Path, m *modelBucket, key string) {
	r.t.Helper()
	view, _ := r.m.Freeze().As(access.Caller{})
	latest, err := view.Object(ObjectRef{Bucket: bucket, Key: key})
	if len(m.keys[key]) == 0 && dfs.CodeOf(err) != dfs.NoSuchKey {
		r.t.Fatalf("%q is %+v, %v; want nothing", key, latest, err)
	}
	for i, v := range m.keys[key] {
		o, err := view.Object(ObjectRef{bucket, key, v.id})
		if etag, _ := o.Attributes.Get("etag"); err != nil || etag != v.etag || o.Marker != (etag == "") || o.Latest != (i == 0) || o.Latest != (o.Inode == latest.Inode) {
			r.t.Fatalf("version %d of %q is %+v, %v; want %+v", i, key, o, err, v)
		}
	}
}

func TestAFileMakesWayForADirectoryAndComesBack(t *testing.T) {
	r := objectRig(t)
	r.mkdir("/b")
	r.must(r.putKey("/b", "a", "1"))
	r.must(r.putKey("/b", "a/../x", "2"))
	r.wantTree("/b", "/b/a", "/b/a/~s3~..%2Fx", "/b/~s3~a")
	r.must(&Delete{r.path("/b/a/~s3~..%2Fx"), false, &DeleteConditions{Trash: true}})
	r.m.Freeze().TrashAfter("", func(item *Trashed) bool { r.must(&Restore{item.ID, item.Path}); return false })
	r.must(&DeleteObject{Bucket: r.path("/b"), Key: "a/../x"})
	r.wantTree("/b", "/b/a")
	r.must(r.putKey("/b", "/", "3"))
	r.must(&Rename{From: r.path("/b/~s3~%2F"), To: r.path("/b/plain")})
	if got := linesOf(r.versions("/b")); !slices.Equal(got, []string{`"a"  "1" true`, `"plain"  "3" true`}) {
		t.Errorf("%q", got)
	}
}

func TestVersionsCountAndGoWithTheirBucket(t *testing.T) {
	r := objectRig(t)
	r.mkdir("/b/team")
	r.must(&SetBucket{r.path("/b"), dfs.BucketConfig{Versioning: dfs.VersioningEnabled}})
	r.refused(dfs.Invalid, &SetBucket{r.path("/b/team"), dfs.BucketConfig{Versioning: dfs.VersioningEnabled}})
	r.must(&SetQuota{r.path("/b/team"), dfs.Quota{Files: 2}})
	chunks := r.write("/b/team/f", 1)
	r.must(r.beginOver("/b/team/f", 1).commit())
	r.refused(dfs.OverQuota, r.putKey("/b", "team/f", "third"))
	r.must(&Delete{r.path("/b/team/f"), false, &DeleteConditions{Trash: true}})
	if all := r.versions("/b"); len(all) != 3 || !all[0].Marker || r.m.Freeze().Held().Files != 2 {
		t.Fatalf("%+v; held %+v", all, r.m.Freeze().Held())
	}
	r.must(&Delete{Path: r.path("/b/team")})
	r.refused(dfs.NotEmpty, &Delete{Path: r.path("/b")})
	r.must(&Delete{r.path("/b"), true, &DeleteConditions{Trash: true}})
	r.m = restored(t, r.m)
	r.m.Freeze().TrashAfter("", func(item *Trashed) bool { r.must(&Restore{item.ID, r.path("/again")}); return false })
	if all := r.versions("/again"); len(all) != 3 {
		t.Fatalf("%+v", all)
	}
	for r.must(&Delete{Path: r.path("/again"), Recursive: true}); r.must(&Purge{Limit: 1}).More; {
	}
	if c, _ := r.m.Freeze().store.Chunks.Get(chunks[0]); c.Refs != 0 || r.m.Freeze().tree.Len() != 0 {
		t.Errorf("%d references and %d records are left", c.Refs, r.m.Freeze().tree.Len())
	}
}

func TestEditsOfOneOpenFileAreOneVersionUnlessLocked(t *testing.T) {
	r := objectRig(t)
	r.mkdir("/b")
	r.must(&SetBucket{r.path("/b"), dfs.BucketConfig{Versioning: dfs.VersioningEnabled}})
	r.write("/b/f", 0)
	grow := func(writer uint64, size int64) {
		r.must(&Write{Path: r.path("/b/f"), Writer: writer, Edits: []dfs.Edit{{Op: dfs.OpResize, Offset: size}}})
		r.m = restored(t, r.m)
	}
	for i, writer := range []uint64{7, 7, 8, 7, 0, 0, 7} {
		grow(writer, int64(1+i))
	}
	r.must(&SetBucket{r.path("/b"), dfs.BucketConfig{ObjectLock: true}})
	r.must(&UpdateObject{Bucket: r.path("/b"), Key: "f", Hold: new(true)})
	grow(7, 8)
	var sizes []int64
	for _, o := range r.versions("/b") {
		sizes = append(sizes, o.Size)
	}
	if !slices.Equal(sizes, []int64{8, 7, 6, 5, 4, 3, 2}) {
		t.Errorf("the versions have the sizes %d", sizes)
	}
}

func TestHardLinksStayOutOfVersionedBuckets(t *testing.T) {
	r := objectRig(t)
	enable := func(dir string) Command {
		return &SetBucket{r.path(dir), dfs.BucketConfig{Versioning: dfs.VersioningEnabled}}
	}
	r.write("/b/f", 1)
	r.write("/linked/d/f", 1)
	r.must(r.link("/linked/d/f", "/g"))
	r.refused(dfs.Invalid, enable("/linked"))
	r.must(enable("/b"))
	r.refused(dfs.CrossDevice, r.link("/b/f", "/h"))
	r.refused(dfs.CrossDevice, r.link("/g", "/b/g"))
	r.refused(dfs.CrossDevice, &Rename{From: r.path("/g"), To: r.path("/b/g")})
	r.must(&Copy{From: r.path("/g"), To: r.path("/b/g")})
}

func TestAListingSurvivesTheDeletionOfItsCursor(t *testing.T) {
	r := objectRig(t)
	r.mkdir("/b")
	r.must(r.putKey("/b", "k", "null"))
	r.must(&SetBucket{r.path("/b"), dfs.BucketConfig{Versioning: dfs.VersioningEnabled}})
	for _, key := range []string{"k", "k", "l"} {
		r.must(r.putKey("/b", key, "x"))
	}
	seen := 0
	for q := (tree.ObjectQuery{Versions: true}); ; seen++ {
		page := r.objects("/b", q, 1000)
		if len(page) == 0 {
			break
		}
		q.After = tree.ObjectCursor{Key: page[0].Name, Before: page[0].VersionID}
		r.must(&DeleteObject{ObjectRef: ObjectRef{r.path("/b"), page[0].Name, page[0].VersionID}})
	}
	if left := r.versions("/b"); seen != 4 || len(left) > 0 {
		t.Errorf("%d versions were seen, and %+v are left", seen, left)
	}
}

func TestBucketsOfLevel5KeepTheirKeysAndETags(t *testing.T) {
	r := newRig(t)
	r.must(&RaiseLevel{Level: ProtocolsLevel, Needs: "0.5.0"})
	m := &modelBucket{keys: make(map[string][]modelVersion)}
	for _, key := range []string{"a/b", "a.b", "~s3~a", "~s3~dir/x", "100%", "folder/"} {
		conditions := &dfs.Conditions{Implicit: true, Attributes: attributes(t, "etag", key)}
		if m.add(key, key, 0); strings.HasSuffix(key, "/") {
			r.must(&Mkdir{r.path("/b/" + key), true, &MkdirConditions{Attributes: conditions.Attributes}})
		} else {
			r.must(&PutFile{Path: r.path("/b/" + key), Replication: 1, ChunkSize: testChunkSize, Conditions: conditions})
		}
	}
	r.refused(dfs.Conflict, r.putKey("/b", "a", "early"))
	r.m = restored(t, r.m)
	r.must(&RaiseLevel{Level: ObjectsLevel, Needs: "0.6.0"})
	m.add("a", "new", r.must(r.putKey("/b", "a", "new")).Version) // its first alias is taken
	for _, m.versioning = range []string{"", dfs.VersioningEnabled} {
		if m.versioning != "" {
			r.must(&SetBucket{r.path("/b"), dfs.BucketConfig{Versioning: m.versioning}})
		}
		for key := range m.keys {
			r.compareKey(r.path("/b"), m, key)
		}
		if got, want := linesOf(r.versions("/b")), m.list(tree.ObjectQuery{Versions: true}); !slices.Equal(got, want) {
			t.Errorf("%q; want %q", got, want)
		}
	}
}

func TestGrantsJudgeKeysAndMultipartUploads(t *testing.T) {
	r := objectRig(t)
	r.mkdir("/b/team")
	r.must(&SetQuota{r.path("/b/team"), dfs.Quota{Bytes: 3}})
	r.must(&UseSecret{Fingerprint: "f1", Certificate: "c1"})
	k := r.key("k", "write:/b/team")
	upload := func(id, key string) *Mkdir {
		return &Mkdir{r.path("/b/.multipart/" + id), true, &MkdirConditions{Attributes: attributes(t, dfs.AttrUploadKey, key), Anchor: new(uint8(2))}}
	}
	pool := r.reserve(3) // of 2, 3 and 4 bytes
	part := func(name string, i int) *PutFile {
		put := pool.put("/b/.multipart/"+name, pool.chunks[i])
		put.Conditions = &dfs.Conditions{Anchor: 1}
		return put
	}
	r.as(k, "", r.putKey("/b", "team/../other", "x"))
	r.as(k, dfs.NotFound, r.putKey("/b", "other/../team/x", "x"))
	r.as(k, dfs.NotFound, upload("1", "other/x"))
	r.as(k, "", upload("1", "team/x"))
	r.must(upload("2", "other/x"))
	r.as(k, dfs.NotFound, part("2/00001", 0))
	r.as(k, dfs.NotFound, &Delete{Path: r.path("/b/.multipart/2"), Recursive: true})
	r.as(k, "", part("1/00001", 0))
	r.as(k, dfs.OverQuota, part("1/00002", 1))
	complete := r.putKey("/b", "team/x", "x")
	complete.Conditions.Consume = r.path("/b/.multipart/2")
	r.as(k, dfs.NotFound, complete)
	complete.Conditions.Consume = r.path("/b/.multipart/1")
	r.as(k, "", complete)
	r.wantTree("/b", "/b/.multipart", "/b/.multipart/2", "/b/team", "/b/team/x", "/b/team/~s3~..%2Fother")
}

// BenchmarkObjectPage lists 1,000 objects from the middle of buckets of two sizes.
func BenchmarkObjectPage(b *testing.B) {
	for _, kind := range []string{"keys", "aliases", "markers"} {
		r := objectRig(b)
		r.mkdir("/b")
		r.must(&SetBucket{r.path("/b"), dfs.BucketConfig{Versioning: dfs.VersioningEnabled}})
		for i := range 1000 {
			r.must(r.putKey("/b", fmt.Sprintf("z%07d", i), "x"))
		}
		made := 0
		for _, size := range []int{100_000, 1_000_000} {
			for ; made < size; made++ {
				switch key := fmt.Sprintf("k%07d", made); kind {
				case "keys":
					r.must(r.putKey("/b", key, "x"))
				case "aliases":
					r.must(r.putKey("/b", key+"\t", "x"))
				default:
					r.must(&DeleteObject{Bucket: r.path("/b"), Key: key})
				}
			}
			for _, versions := range []bool{false, true} {
				b.Run(fmt.Sprintf("%s=%d/versions=%t", kind, size, versions), func(b *testing.B) {
					s, q := r.m.Freeze(), tree.ObjectQuery{Versions: versions, After: tree.ObjectCursor{Key: fmt.Sprintf("k%07d", size/2)}}
					for b.Loop() {
						left := 1000
						if _, err := s.ListObjects(r.path("/b"), q, func(Object) bool { left--; return left > 0 }); err != nil || left > 0 {
							b.Fatal(left, err)
						}
					}
				})
			}
		}
		r.m = New(nil) // to check its invariants would take longer than all this
	}
}

func TestTrashingAnEmptyVersionExceedsNoQuota(t *testing.T) {
	r := objectRig(t)
	bucket := r.path("/b")
	r.mkdir("/b")
	r.must(&SetBucket{bucket, dfs.BucketConfig{Versioning: dfs.VersioningEnabled}})
	first := r.must(r.putKey("/b", "k", "x")).Version
	r.must(r.putKey("/b", "k", "y"))
	r.must(&SetQuota{bucket, dfs.Quota{Files: 1}})
	r.must(&DeleteObject{ObjectRef: ObjectRef{bucket, "k", first}, Trash: true})
	r.m = restored(t, r.m)
	r.check()

	restore := &Restore{r.lastTrashed(), r.path("/b/back")}
	r.refused(dfs.OverQuota, restore)
	r.must(&SetQuota{bucket, dfs.Quota{Files: 2}})
	r.must(restore)
}
