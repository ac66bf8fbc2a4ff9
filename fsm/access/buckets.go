package access

import (
	"math"

	"github.com/dfs-go/dfs-go/fsm/internal/document"
	"github.com/dfs-go/dfs-go/fsm/internal/ordered"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/iam"
)

// Bounds of Buckets.
const (
	maxBuckets     = 1 << 16
	maxBucketBytes = 64 << 20 // of all settings
)

// Buckets has the owner and the S3 settings (policy, ACL, notifications) of each bucket, by the ID of its
// directory. It also indexes and counts the buckets with certain settings, so that a request can skip the check
// for a setting that no bucket has.
type Buckets struct {
	BucketCount
	all        ordered.Map[uint64, *iam.Bucket]
	denying    ordered.Map[uint64, *iam.Bucket] // those whose policy has a deny
	restricted ordered.Map[uint64, *iam.Bucket] // those with RestrictPublicBuckets
	notifying  ordered.Map[uint64, *iam.Bucket] // those with notification rules
	bytes      int                              // of all settings
}

// BucketCount counts the buckets that have a policy, that are open, and that allow ACLs on objects.
type BucketCount struct {
	Policies   int
	Open       int // an open bucket may allow something to a caller without a key
	ObjectACLs int
}

// NewBuckets returns an empty table.
func NewBuckets() Buckets {
	empty := ordered.NewMap[uint64, *iam.Bucket]
	return Buckets{all: empty(), denying: empty(), restricted: empty(), notifying: empty()}
}

// Copy returns a table that later changes of t do not reach.
func (t *Buckets) Copy() Buckets {
	return Buckets{t.BucketCount, t.all.Copy(), t.denying.Copy(), t.restricted.Copy(), t.notifying.Copy(), t.bytes}
}

// Len returns how many buckets there are.
func (t *Buckets) Len() int { return t.all.Len() }

// Get returns a bucket, which must not be changed, or nil.
func (t *Buckets) Get(dir uint64) *iam.Bucket {
	b, _ := t.all.Get(dir)
	return b
}

// All yields the buckets by ID. The table must not change meanwhile.
func (t *Buckets) All(yield func(uint64, *iam.Bucket) bool) { t.all.Scan(yield) }

// Denying is All for those whose policy has a deny.
func (t *Buckets) Denying(yield func(uint64, *iam.Bucket) bool) { t.denying.Scan(yield) }

// Denies tells whether any bucket's policy has a deny.
func (t *Buckets) Denies() bool { return t.denying.Len() > 0 }

// Restricted is All for those whose public access block has RestrictPublicBuckets.
func (t *Buckets) Restricted(yield func(uint64, *iam.Bucket) bool) { t.restricted.Scan(yield) }

// Notifying is All for those with notification rules.
func (t *Buckets) Notifying(yield func(uint64, *iam.Bucket) bool) { t.notifying.Scan(yield) }

// Notifies tells whether any bucket has notification rules.
func (t *Buckets) Notifies() bool { return t.notifying.Len() > 0 }

// Favoured returns the names of the keys to which a bucket's policy or ACL allows something. Each name maps to the
// directory ID of one such bucket.
func (t *Buckets) Favoured() map[dfs.KeyID]uint64 {
	names := make(map[dfs.KeyID]uint64)
	for dir, b := range t.All {
		for _, name := range b.Policy.Favoured() {
			names[dfs.KeyID(name)] = dir
		}
		for _, g := range b.ACL.Grants {
			names[dfs.KeyID(g.Grantee)] = dir
		}
	}
	return names
}

// Admit checks that the table stays within its bounds if b replaces old, which is nil for a new bucket. Errors:
// dfs.OverLimit.
func (t *Buckets) Admit(old, b *iam.Bucket) error {
	growth := b.Bytes()
	if old != nil {
		growth -= old.Bytes()
	}
	// A change that does not grow the table always passes, even if the table is full.
	tooMany := old == nil && t.Len() >= maxBuckets
	tooLarge := growth > 0 && t.bytes+growth > maxBucketBytes
	if tooMany || tooLarge {
		return dfs.TableFull("a cluster has at most %d buckets, with %d bytes of policies and other settings: delete some", maxBuckets, maxBucketBytes)
	}
	return nil
}

// Set gives a directory its settings, which must not be changed after that.
func (t *Buckets) Set(dir uint64, b *iam.Bucket) {
	t.Delete(dir)
	t.all.Set(dir, b)
	t.count(b, +1)
	if b.Policy.HasDeny() {
		t.denying.Set(dir, b)
	}
	if b.Block.RestrictPublicBuckets {
		t.restricted.Set(dir, b)
	}
	if len(b.Rules) > 0 {
		t.notifying.Set(dir, b)
	}
}

// Delete forgets a directory.
func (t *Buckets) Delete(dir uint64) {
	if old, found := t.all.Delete(dir); found {
		t.count(old, -1)
		t.denying.Delete(dir)
		t.restricted.Delete(dir)
		t.notifying.Delete(dir)
	}
}

// count adds b to the counters if sign is +1, and subtracts it if sign is -1.
func (t *Buckets) count(b *iam.Bucket, sign int) {
	add := func(counter *int, has bool) {
		if has {
			*counter += sign
		}
	}
	add(&t.Policies, b.Policy != nil)
	add(&t.Open, b.Open())
	add(&t.ObjectACLs, b.ObjectACLs())
	t.bytes += sign * b.Bytes()
}

// bucketRecord is a bucket in a snapshot, with its settings as text.
type bucketRecord struct {
	dir         uint64
	name, owner string
	settings    [len(iam.Settings)]string
}

// Code writes the section of a snapshot, or reads it into a table that is new.
func (t *Buckets) Code(x *document.Coder) {
	records := func(yield func(*bucketRecord) bool) {
		t.all.Scan(func(dir uint64, b *iam.Bucket) bool {
			r := bucketRecord{dir: dir, name: b.Name, owner: b.Owner}
			for i, setting := range iam.Settings {
				r.settings[i] = b.Get(setting)
			}
			return yield(&r)
		})
	}
	document.Records(x, "bucket_access", records, (*bucketRecord).code, t.take)
}

func (r *bucketRecord) code(x *document.Coder) {
	for x.Fields() {
		document.Number(x, "directory", &r.dir, math.MaxUint64)
		document.Text(x, "name", &r.name)
		document.SomeText(x, "owner", &r.owner)
		for i, setting := range iam.Settings {
			document.SomeText(x, string(setting), &r.settings[i])
		}
	}
}

func (t *Buckets) take(r *bucketRecord) error {
	if t.Get(r.dir) != nil {
		return document.ErrTwice
	}
	b := &iam.Bucket{Name: r.name, Owner: r.owner}
	for i, setting := range iam.Settings {
		if err := b.Set(setting, r.settings[i]); err != nil {
			return err
		}
	}
	t.Set(r.dir, b)
	return nil
}
