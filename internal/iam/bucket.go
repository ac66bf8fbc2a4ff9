package iam

import (
	"slices"
	"strings"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

// Setting names one setting of a bucket. Each is a text, and "" when it is not set. The names are stored
// in the Raft log.
type Setting string

// The settings.
const (
	SettingPolicy        Setting = "policy"              // a policy document
	SettingACL           Setting = "acl"                 // as ACL.String writes it, without an owner
	SettingOwnership     Setting = "ownership"           // one of the ownerships
	SettingBlock         Setting = "public-access-block" // as Block.String writes it
	SettingNotifications Setting = "notifications"       // a list of Rule, in JSON
)

// Settings lists all settings, in the order in which a Raft snapshot stores them.
var Settings = [...]Setting{SettingPolicy, SettingACL, SettingOwnership, SettingBlock, SettingNotifications}

// MaxSetting bounds a setting, in bytes.
const MaxSetting = 64 << 10

// The ownerships. With none set, ACLs that come with objects are ignored.
const (
	OwnerEnforced  = "BucketOwnerEnforced"  // ACLs are refused
	OwnerPreferred = "BucketOwnerPreferred" // as ObjectWriter, but the bucket's owner owns BucketOwnerFullControl objects
	ObjectWriter   = "ObjectWriter"         // objects have ACLs, and belong to who wrote them
	NoOwnership    = "None"                 // the setting was deleted
)

// Actions returns the S3 actions that read and that change a setting; "" for what is no setting.
func (s Setting) Actions() (get, put string) {
	name := map[Setting]string{
		SettingPolicy: "BucketPolicy", SettingACL: "BucketAcl", SettingOwnership: "BucketOwnershipControls",
		SettingBlock: "BucketPublicAccessBlock", SettingNotifications: "BucketNotification",
	}[s]
	if name == "" {
		return "", ""
	}
	return "s3:Get" + name, "s3:Put" + name
}

// Block is a public access block.
type Block struct {
	BlockPublicAcls       bool // no public ACL can be set
	IgnorePublicAcls      bool // existing ACLs give nothing to the public
	BlockPublicPolicy     bool // no public policy can be set
	RestrictPublicBuckets bool // an existing policy gives nothing to the public
}

func (b *Block) flags() [4]*bool {
	return [4]*bool{&b.BlockPublicAcls, &b.IgnorePublicAcls, &b.BlockPublicPolicy, &b.RestrictPublicBuckets}
}

// String writes 0 or 1 for each field.
func (b Block) String() string {
	text := []byte("0000")
	for i, flag := range b.flags() {
		if *flag {
			text[i] = '1'
		}
	}
	return string(text)
}

// ParseBlock reads what String writes, or "". Errors: dfs.Invalid.
func ParseBlock(text string) (b Block, _ error) {
	isFourBits := len(text) == 4 && strings.Trim(text, "01") == ""
	if text != "" && !isFourBits {
		return b, dfs.Errorf(dfs.Invalid, "a public access block is four digits 0 or 1, not %.20q", text)
	}
	for i := range len(text) {
		*b.flags()[i] = text[i] == '1'
	}
	return b, nil
}

// Bucket is the owner and the settings of a directory. It is not changed once it is in a table.
type Bucket struct {
	Name  string // the bucket's name in the resources of its policy; it stays when the directory is renamed
	Owner string // the key that made it; "" for none

	Policy    *Policy
	ACL       ACL
	Ownership string
	Block     Block
	Rules     []Rule // for notifications

	texts [len(Settings)]string // as they were given, in the order of Settings
}

// Get returns a setting as it was given.
func (b *Bucket) Get(setting Setting) string {
	if i := slices.Index(Settings[:], setting); i >= 0 {
		return b.texts[i]
	}
	return ""
}

// Bytes is the length of all settings.
func (b *Bucket) Bytes() (n int) {
	for _, text := range b.texts {
		n += len(text)
	}
	return n
}

// Set parses the text of a setting, and stores both the text and the result. After an error b must not be used.
// Errors: dfs.Invalid.
func (b *Bucket) Set(setting Setting, text string) (err error) {
	switch setting {
	case SettingPolicy:
		b.Policy = nil
		if text != "" {
			b.Policy, err = ParseBucketPolicy(text, b.Name)
		}
	case SettingACL:
		b.ACL, err = ParseACL(text)
		if err == nil && b.ACL.Owner != "" {
			err = dfs.Errorf(dfs.Invalid, "the ACL of a bucket cannot change its owner")
		}
	case SettingOwnership:
		b.Ownership = text
		if !slices.Contains([]string{"", OwnerEnforced, OwnerPreferred, ObjectWriter, NoOwnership}, text) {
			err = dfs.Errorf(dfs.Invalid, "%.40q is none of %s, %s and %s", text, OwnerEnforced, OwnerPreferred, ObjectWriter)
		}
	case SettingBlock:
		b.Block, err = ParseBlock(text)
	case SettingNotifications:
		b.Rules, err = ParseRules(text)
	default:
		return dfs.Errorf(dfs.Invalid, "%.40q is no setting of a bucket", setting)
	}
	b.texts[slices.Index(Settings[:], setting)] = text
	return err
}

// ObjectACLs tells whether the objects of the bucket have ACLs.
func (b *Bucket) ObjectACLs() bool {
	return b.Ownership == OwnerPreferred || b.Ownership == ObjectWriter
}

// Open tells whether the bucket may allow something to a caller without a key.
func (b *Bucket) Open() bool { return b.Policy.AllowsStrangers() || b.ACL.Public() || b.ObjectACLs() }

// ACLAllows tells whether an action is allowed by the ACL of the bucket, or by the ACL in the attributes of an object.
// Grants to AllUsers and AuthenticatedUsers count only if groupsCount is set.
func (b *Bucket) ACLAllows(principal, action string, object dfs.Attributes, groupsCount bool) bool {
	if b.ACL.gives(principal, bucketPermissions[action], groupsCount) {
		return true
	}
	text, ok := object.Get(dfs.AttrACL)
	if !ok || !b.ObjectACLs() {
		return false
	}
	acl, err := ParseACL(text)
	return err == nil && acl.gives(principal, objectPermissions[action], groupsCount)
}
