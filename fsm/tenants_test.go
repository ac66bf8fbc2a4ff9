package fsm

import (
	"fmt"
	"slices"
	"strings"

	"github.com/dfs-go/dfs-go/fsm/access"
	"github.com/dfs-go/dfs-go/fsm/lease"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/iam"
)

// Random commands of keys that share the buckets /s3/a and /s3/b, under random grants and policies.

func oneOf[T any](d *driver, all ...T) T { return all[d.rng.IntN(len(all))] }

func (d *driver) word(words string) string { return oneOf(d, strings.Fields(words)...) }

func (d *driver) bucketPath() dfs.Path {
	return path(d.t, d.word("/s3/a /s3/a /s3/a /s3/b /s3/a/d /s3"))
}

func (d *driver) objectKey() string { return d.word("f g d d/ d/f d/g d//f e/f") }

func (d *driver) tenantPath() dfs.Path {
	return path(d.t, d.word("/s3/a /s3/a /s3/b /out")+d.word("/ /f /g /d /d/f /d/g /e /e/f /.multipart/u /.multipart/u/1"))
}

func (d *driver) tenantAttributes() dfs.Attributes {
	return attributes(d.t, oneOf(d, nil, nil, nil, []string{"k", "v"}, []string{dfs.AttrETag, "x"}, []string{dfs.AttrETag, "x", dfs.AttrTags, "a=b"},
		[]string{dfs.AttrTags, "a=c"}, []string{dfs.AttrACL, d.word(":public-read :private")}, []string{dfs.AttrLifecycle, "[]"}, []string{dfs.AttrCORS, "[]"})...)
}

// tenantPolicy makes a policy for one of the principals, or for "-" that of a key.
func (d *driver) tenantPolicy(principals, bucket string) string {
	var statements []string
	for range 1 + d.rng.IntN(3) {
		what := d.word("s3:* s3:* s3:GetObject s3:PutObject s3:DeleteObject* s3:*Tagging s3:PutObjectAcl s3:AbortMultipartUpload") + " " + bucket + d.word("/* /* /d/* /f")
		if d.chance(4) {
			what = d.word("s3:* s3:ListBucket s3:DeleteBucket s3:PutLifecycleConfiguration s3:PutBucket*") + " " + bucket
		}
		condition := sometimes(d, 4, d.word(`{"Bool":{"aws:SecureTransport":"false"}} {"StringEquals":{"s3:x-amz-acl":"public-read"}} {"StringEquals":{"s3:ExistingObjectTag/a":"b"}}`))
		statements = append(statements, strings.Join([]string{d.word("Allow Allow Deny"), d.word(principals), what, condition}, " "))
	}
	return policy(statements...)
}

// tenantSetUp returns the operator's first commands for an empty state.
func (d *driver) tenantSetUp(level uint64) []Command {
	all := []Command{&RaiseLevel{level, FirstVersionOf(level)}, registration(1), registration(2), &UseSecret{Fingerprint: "f1", Certificate: "c1"}}
	for i := range 4 {
		grant := d.word("write:/ write:/s3 own:/s3 own:/ add:/s3 read:/s3 write:/out")
		if level >= GrantsLevel && d.chance(4) {
			grant = d.word("buckets:/s3 buckets:/s3 backup:/s3")
		}
		all = append(all, &AddKey{dfs.KeyID(fmt.Sprint("k", i)), sealed, dfs.Root, grants(d.t, grant)})
	}
	return all
}

// tenantRule makes a command with which the operator changes who may do what.
func (d *driver) tenantRule() Command {
	bucket := d.bucketPath()
	setPolicy := &SetBucketAccess{bucket, iam.SettingPolicy, d.tenantPolicy("* * k0 k1", bucket.Name())}
	return oneOf[Command](d, setPolicy, setPolicy, setPolicy, &SetBucketAccess{bucket, iam.SettingPolicy, ""},
		&SetBucketAccess{bucket, iam.SettingOwnership, iam.ObjectWriter}, &SetBucketAccess{bucket, iam.SettingBlock, d.word("1000 1111 0000")},
		&ImportKey{ID: d.keyID(), Buckets: path(d.t, "/s3"), Policy: new(sometimes(d, 2, d.tenantPolicy("-", "a")))},
		&ChangeGrants{ID: oneOf(d, d.keyID(), dfs.Anonymous), Given: grants(d.t, d.word("read:/s3/a write:/s3/a/d"))})
}

func (d *driver) tenant(s *State) access.Caller {
	key := s.Key(d.keyID())
	if key == nil || d.chance(8) {
		return access.Caller{}
	}
	by := access.Caller{Key: key.ID, Generation: key.Generation}
	if d.chance(30) {
		by = stranger
	}
	if s.level >= GrantsLevel && d.chance(2) {
		by.Context = by.Context.With(iam.Secure, d.word("true false")).With(iam.Operation, sometimes(d, 2, d.word("PutObject UploadPart CopyObject GetObjectTagging")))
	}
	return by
}

func (d *driver) tenantCommand(s *State) Command {
	from, to, bucket := oneOf(d, d.existing(s), d.tenantPath()), d.tenantPath(), d.bucketPath()
	ref := ObjectRef{bucket, d.objectKey(), sometimes(d, 4, dfs.NullVersion)}
	set, how := d.tenantAttributes(), dfs.Placing{Replace: d.chance(2), ReplaceAll: d.chance(6)}
	uploadDir := path(d.t, bucket.String()+"/.multipart/u")
	byPath := &dfs.Conditions{Attributes: set, Append: d.chance(4), Consume: sometimes(d, 9, uploadDir)}
	byKey := &dfs.Conditions{Attributes: set, Consume: byPath.Consume, Object: &dfs.ObjectConditions{Key: ref.Key, Lock: dfs.ObjectLock{Hold: d.chance(9)}}}
	put := func(at dfs.Path, conditions *dfs.Conditions) Command {
		return &PutFile{Path: at, Replication: 1, ChunkSize: testChunkSize, Overwrite: !d.chance(4), Conditions: conditions}
	}
	refOf := func(p dfs.Path) dfs.Ref {
		dir, _ := s.Stat(p.Parent()) // a stale Ref is welcome
		return dfs.Ref{Dir: dir.Inode, Name: p.Name()}
	}
	source, _ := s.Stat(from)
	held := oneOf(d, append(slices.Collect(s.Leases), &lease.Lease{})...)
	trashID, trashedAt := "", to
	s.TrashAfter("", func(item *Trashed) bool {
		trashID, trashedAt = item.ID, item.Path
		return d.chance(2)
	})
	step := &Copy{from, to, how, true, 0, 99}
	if !held.Source.IsZero() {
		step.From, step.Job = held.Source, held.Token
	}
	return oneOf(d, put(to, nil), put(to, byPath), put(bucket, byKey), put(bucket, byKey), d.commit(s),
		Command(&Mkdir{to, true, sometimes(d, 2, &MkdirConditions{Attributes: set})}),
		Command(&Mkdir{uploadDir, true, &MkdirConditions{Attributes: attributes(d.t, dfs.AttrUploadKey, ref.Key), Anchor: new(uint8(1 + d.rng.IntN(2)))}}),
		Command(&Delete{from, d.chance(4), sometimes(d, 2, &DeleteConditions{Trash: !d.chance(4), Prune: d.chance(2)})}),
		oneOf[Command](d, &BeginUpload{to, 1, testChunkSize, true, nil, sometimes(d, 2, byPath)}, &BeginUpload{bucket, 1, testChunkSize, true, nil, byKey}),
		oneOf[Command](d, &AddChunks{Upload: d.upload(s)}, &AbortUpload{d.upload(s)}, &Adopt{d.upload(s), 0, Target{Path: from}, source.Version, 0, source.Chunks}),
		oneOf[Command](d, &Rename{from, to, sometimes(d, 2, &how)}, &RenameWithTrash{from, to, how}),
		oneOf[Command](d, &Copy{from, to, how, true, 0, 99}, step, step),
		oneOf[Command](d, &Restore{trashID, to}, &Restore{trashID, trashedAt}, &EmptyTrash{[]string{trashID}}),
		oneOf[Command](d, &SetAttributes{Target: Target{from, sometimes(d, 2, source.Inode)}, Set: set, Remove: sometimes(d, 4, []string{dfs.AttrTags})}, &Write{Path: from, Attributes: set}),
		oneOf[Command](d, &Link{Target{Path: from}, to}, &Symlink{to, "f", d.chance(2), ""}, &SetReplication{from, 2}, &SetQuota{from, dfs.Quota{Files: d.rng.Int64N(2) * 9}}),
		oneOf[Command](d, &TakeSnapshot{from, "s"}, &TakeSnapshot{bucket, "s"}, &DeleteSnapshot{bucket, "s"}, &ScheduleSnapshots{Path: from}),
		oneOf[Command](d, &DeleteObject{ObjectRef: ref, Trash: d.chance(2)}, &UpdateObject{ObjectRef: ref, Set: set, Hold: sometimes(d, 4, new(d.chance(2)))}),
		oneOf[Command](d, &CreateBucket{Path: bucket}, d.tenantRule(), &SetBucket{bucket, dfs.BucketConfig{Versioning: dfs.VersioningEnabled, ObjectLock: d.chance(4)}}),
		oneOf[Command](d, &MakeNode{At: refOf(to), Directory: d.chance(2), Attributes: set}, &RemoveName{At: refOf(from)}, &MoveName{From: refOf(from), To: refOf(to), Replace: true},
			&LinkName{refOf(from), refOf(to)}, &ChangeNode{At: refOf(from), Set: set}),
		oneOf[Command](d, &TakeLease{Seconds: 60}, &Pin{held.Token, from}, &KeepOpen{Session: held.Token, Pin: []dfs.Ref{refOf(from)}}, &EndLease{held.Token}))
}
