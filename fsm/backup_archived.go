package fsm

import (
	"cmp"

	"github.com/dfs-go/dfs-go/fsm/access"
	"github.com/dfs-go/dfs-go/fsm/event"
	"github.com/dfs-go/dfs-go/fsm/tree"
	"github.com/dfs-go/dfs-go/internal/codec"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/iam"
)

// The commands that bring back from an off-site archive what no ordinary command can set. They have
// no permit, so they are for admins.

// RestoreVersion inserts an archived version, with its lock, into the history of a key. The version's serial, which
// orders the versions and is also its ID, decides the place. The bucket's default retention does not apply, and no S3
// event is made. A version that was current in the archive becomes current again: it gets a new ID if its own is
// taken, or is not the newest.
type RestoreVersion struct {
	Bucket  dfs.Path
	Key     string
	Version dfs.ArchivedVersion
	Staged  dfs.Path // the unversioned file that becomes the version; zero for a delete marker
	ACL     string   // of the object, with its owner; "" for none
	Replace bool     // a current file may become noncurrent
}

func (c *RestoreVersion) code(x *codec.Coder) {
	x.Path(&c.Bucket)
	x.Key(&c.Key)
	x.Uint(&c.Version.Serial)
	x.Bool(&c.Version.Null)
	x.Bool(&c.Version.Marker)
	x.Int(&c.Version.Since)
	x.ObjectLock(&c.Version.Lock)
	x.SomePath(&c.Staged)
	codec.Text(x, &c.ACL, iam.MaxSetting)
	x.Bool(&c.Replace)
}

func (*RestoreVersion) grows() bool { return true }

func (c *RestoreVersion) apply(tx *transaction) (Result, error) {
	slot, err := tx.tree.Locate(c.Bucket, c.Key)
	if err != nil {
		return Result{}, err
	}
	if slot.Config().Versioning == "" {
		return Result{}, dfs.Errorf(dfs.Invalid, "%s is not versioned", c.Bucket)
	}
	staged, content, err := c.content(tx)
	if err := cmp.Or(c.Version.Check(), err, tx.checkNewLock(&slot, c.Bucket, c.Version.Lock)); err != nil {
		return Result{}, err
	}
	version := c.Version
	latest := tx.tree.Latest(&slot)
	newest := latest == nil || latest.ArchivedVersion().Serial < version.Serial
	taken := tx.tree.HasVersion(&slot, version)
	wasCurrent := version.Since == 0
	switch {
	case wasCurrent && (taken || !newest):
		version.Serial = tx.tree.NextID
		version.Null = false
		newest = true
	case taken:
		return Result{}, dfs.Errorf(dfs.Exists, "%.200q has another version with the ID %s", c.Key, version.ID())
	}
	// The changes begin here; insertNewest makes its own checks first.
	if !newest {
		tx.tree.InsertVersion(&slot, content, version)
	} else if err := c.insertNewest(tx, &slot, content, version); err != nil {
		return Result{}, err
	}
	if staged != nil {
		tx.tree.Supersede(staged.Location(), nil, tx.supersession(c.Staged, false)) // remove the staged file's name
		tx.emit(event.Event{Type: event.Delete, Path: c.Staged})
	}
	return Result{Version: version.ID(), Marker: version.Marker}, nil
}

// content returns the staged file, and a copy of its record that has the ACL. Both are nil for a delete marker.
func (c *RestoreVersion) content(tx *transaction) (staged, content *tree.Inode, err error) {
	if c.Version.Marker != c.Staged.IsZero() {
		return nil, nil, dfs.Errorf(dfs.Invalid, "a version needs a staged file, and a delete marker takes none")
	}
	if c.Version.Marker {
		return nil, nil, nil
	}
	if staged, err = tx.tree.File(c.Staged); err != nil {
		return nil, nil, err
	}
	// Inside a versioned bucket, only dfs.MultipartDir has no versions.
	inStagingArea := c.Staged.Within(c.Bucket) && !tx.tree.Versioned(staged.Parent)
	if !inStagingArea || staged.Linked() {
		return nil, nil, dfs.Errorf(dfs.Invalid, "a staged file lies in %s/%s, and has no hard links", c.Bucket, dfs.MultipartDir)
	}
	content, err = withACL(staged, c.ACL)
	return staged, content, err
}

// insertNewest inserts a version that is newer than all others of its key. It takes the place of the current file.
func (c *RestoreVersion) insertNewest(tx *transaction, slot *tree.Slot, content *tree.Inode, version dfs.ArchivedVersion) error {
	if slot.Current != nil && !c.Replace {
		return dfs.Errorf(dfs.Exists, "%.200q exists in %s; ask for replace to supersede it", c.Key, c.Bucket)
	}
	at, path, err := tx.tree.Claim(slot)
	if err != nil && !version.Marker { // a delete marker needs no place in the tree
		return err
	}
	inserted := tx.tree.InsertVersion(slot, content, version)
	archivedEarlier := tx.tree.GoesBack(slot.Current, inserted) // its modification time is before the current file's
	switch {
	case slot.Current == nil: // nothing is in the way
	case slot.Current.Directory: // a directory stands for the key, and stops doing so
		tx.releaseKey(slot, true)
	default: // the current file becomes a noncurrent version
		tx.emitRemoval(slot, slot.Current)
		tx.tree.Demote(slot, tx.clock)
	}
	if !version.Marker {
		tx.clearSlot(slot)
		tx.emitParents(slot.Dir, slot.Missing())
		current := tx.tree.Promote(inserted, at, tx.clock)
		if !archivedEarlier { // show the archived modification time, unless the key's time would then go back
			tx.tree.ShowImportedTime(current)
		}
		tx.emitContent(path, nil)
	}
	return nil
}

// withACL returns a copy of n that has the given ACL, stored verbatim, with its owner. An acl of "" changes nothing.
func withACL(n *tree.Inode, acl string) (*tree.Inode, error) {
	changed := *n
	if acl == "" {
		return &changed, nil
	}
	attributes, err := dfs.NewAttributes(map[string]string{dfs.AttrACL: acl})
	if err == nil {
		attributes, err = n.Attributes().Change(attributes, nil)
	}
	changed.SetAttributes(attributes)
	return &changed, err
}

// RestoreSettings gives a file or a directory its archived settings. It skips the checks of an ordinary change,
// because the settings may be older than a public access block, or than the removal of a key that they name.
type RestoreSettings struct {
	Path dfs.Path
	ACL  string // of an object
	// Modified is the modification time for a directory (tree.DirTimes), or 0. For a file, from dfs.Level012 on, it is
	// only a flag: any positive value makes the file show the archived time that is in its attributes.
	Modified int64
	Bucket   dfs.ArchivedBucket // zero for what is no bucket
	Replace  bool               // also overwrite the settings that the bucket has now
}

func (c *RestoreSettings) code(x *codec.Coder) {
	x.Path(&c.Path)
	codec.Text(x, &c.ACL, iam.MaxSetting)
	x.Int(&c.Modified)
	x.BucketConfig(&c.Bucket.Config)
	codec.Text(x, &c.Bucket.Name, dfs.MaxNameLength)
	codec.Text(x, &c.Bucket.Owner, dfs.MaxNameLength)
	codec.List(x, &c.Bucket.Settings, func(s *dfs.ArchivedSetting, x *codec.Coder) {
		codec.Text(x, &s.Name, dfs.MaxNameLength)
		codec.Text(x, &s.Value, iam.MaxSetting)
	})
	x.Bool(&c.Replace)
}

func (*RestoreSettings) grows() bool { return true }

func (c *RestoreSettings) apply(tx *transaction) (Result, error) {
	n, err := tx.tree.Lookup(c.Path)
	if err != nil {
		return Result{}, err
	}
	setsBucket := c.Bucket.Name != "" || c.Bucket.Config != dfs.BucketConfig{}
	setsDirectoryTime := c.Modified != 0 && tx.level < dfs.Level012
	if !n.Directory && (setsBucket || setsDirectoryTime) {
		return Result{}, dfs.Errorf(dfs.NotDirectory, "%s is not a directory", c.Path)
	}
	changed, badACL := withACL(n, c.ACL)
	bucket, badBucket := c.bucket(tx, n)
	if err := cmp.Or(badACL, badBucket, checkAttributes(n, changed.Attributes(), c.Path.String())); err != nil {
		return Result{}, err
	}
	config, present := c.Bucket.Config, tx.tree.ConfigOf(n.ID)
	// Without Replace, only turn on what is off: versioning, or object lock.
	addsVersioning := present.Versioning == ""
	addsLock := config.ObjectLock && !present.ObjectLock
	if config.Versioning != "" && (c.Replace || addsVersioning || addsLock) {
		if _, err := (&SetBucket{Path: c.Path, BucketConfig: config}).apply(tx); err != nil {
			return Result{}, err
		}
	}
	if bucket != nil {
		tx.buckets.Set(n.ID, bucket)
	}
	becomesExplicit := bucket != nil && n.Implicit // by setAttributes, so that the bucket is never pruned
	if changed.Attributes() != n.Attributes() || becomesExplicit {
		tx.setAttributes(n, changed.Attributes())
		tx.emit(event.Event{Type: event.Attributes, Path: c.Path})
	}
	if c.Modified > 0 && n.Directory {
		tx.tree.SetModified(n.ID, min(c.Modified, tx.clock))
	} else if c.Modified > 0 {
		tx.tree.ShowImportedTime(tx.tree.Child(n.Parent, n.Name)) // setAttributes may have replaced the record n
	}
	return Result{}, nil
}

// bucket returns the access settings that the directory gets, or nil. An owner who is no key is
// dropped, so that a later key of that name does not get the bucket.
func (c *RestoreSettings) bucket(tx *transaction, dir *tree.Inode) (*iam.Bucket, error) {
	if c.Bucket.Name == "" {
		return nil, nil
	}
	if c.Path.IsRoot() || dfs.CheckName(c.Bucket.Name) != nil || len(c.Bucket.Settings) > len(iam.Settings) {
		return nil, dfs.Errorf(dfs.Invalid, "%s cannot be the bucket %.80q with %d settings", c.Path, c.Bucket.Name, len(c.Bucket.Settings))
	}
	old := tx.buckets.Get(dir.ID)
	b := orZero(old)
	b.Name = cmp.Or(b.Name, c.Bucket.Name)
	takesOwner := c.Replace || b.Owner == ""
	if takesOwner && tx.keys.Get(dfs.KeyID(c.Bucket.Owner)) != nil {
		b.Owner = c.Bucket.Owner
	}
	for _, s := range c.Bucket.Settings {
		setting := iam.Setting(s.Name)
		if b.Get(setting) != "" && !c.Replace {
			continue
		}
		if setting == iam.SettingPolicy { // the policy names its resources by the archived name
			b.Name = c.Bucket.Name
		}
		if err := tx.setSetting(&b, setting, s.Value); err != nil {
			return nil, err
		}
	}
	return &b, tx.buckets.Admit(old, &b)
}

// RestoreKey makes a key with the secret, the maker and the policy that it had in another cluster.
type RestoreKey struct {
	Key     AddKey
	Maker   string // the key that has made it; "" for an admin
	Policy  string
	Buckets dfs.Path // the directory of the buckets that the policy names
	Forms   []access.KeyForm
	Status  *KeyStatus // nil for an ordinary key that is enabled
}

// KeyStatus is what a restored key has from IdentityLevel on.
type KeyStatus struct {
	Disabled bool
	User     *dfs.FederatedUser
}

func (c *RestoreKey) code(x *codec.Coder) {
	c.Key.code(x)
	codec.Text(x, &c.Maker, dfs.MaxNameLength)
	codec.Text(x, &c.Policy, iam.MaxKeyPolicy)
	x.Path(&c.Buckets)
	codec.List(x, &c.Forms, func(form *access.KeyForm, x *codec.Coder) {
		x.Fingerprint(&form.CA)
		x.Uint(&form.Generation)
	})
	codec.Tail(x, IdentityLevel, &c.Status, func(x *codec.Coder, s *KeyStatus) {
		x.Bool(&s.Disabled)
		codec.Optional(x, &s.User, codeUser)
		if s.User != nil {
			codeUserDetails(x, &s.User.UserDetails)
		}
	})
}

func (c *RestoreKey) tailLevel() uint64 {
	user := orZero(c.Status).User
	hasDetails := user != nil && user.UserDetails != dfs.UserDetails{}
	return max(levelOfGrants(c.Key.Grants), workloadsLevelIf(hasDetails))
}

func (*RestoreKey) grows() bool { return true }

func (c *RestoreKey) apply(tx *transaction) (Result, error) {
	policy, err := tx.parseKeyPolicy(c.Policy, c.Buckets)
	if err := cmp.Or(err, tx.checkSealed(c.Key.Secret)); err != nil {
		return Result{}, err
	}
	key := access.Key{ID: c.Key.ID, Generation: tx.applied, Secret: c.Key.Secret, Maker: dfs.KeyID(c.Maker), Root: c.Key.Root, Grants: c.Key.Grants, Forms: c.Forms}
	if c.Status != nil {
		key.Disabled, key.User = c.Status.Disabled, c.Status.User
	}
	if key.User != nil && tx.level >= dfs.WorkloadsLevel {
		key.Restored = tx.clock
	}
	return Result{}, tx.keys.Restore(key, policy)
}
