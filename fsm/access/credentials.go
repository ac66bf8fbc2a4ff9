package access

import (
	"math"

	"github.com/dfs-go/dfs-go/fsm/internal/document"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/iam"
)

const (
	maxCredentials = 16384
	maxPolicyBytes = 32 << 20 // of all keys and credentials together
)

// Credential is an access key pair of S3 that stands for a key. It is accepted only by S3, because
// its secret was chosen elsewhere and may be weak.
type Credential struct {
	ID         string // the access key ID
	Key        dfs.KeyID
	Generation uint64 // log index of the entry that brought its secret
	Secret     Sealed
	Session    KeyPolicy // if there is one, it must allow a request too
	Expires    int64     // Unix milliseconds; 0 for never. The NameNode that admits a request checks it.
}

// ParseKeyPolicy parses a policy whose buckets lie in root. The text "" gives the zero KeyPolicy. Errors:
// dfs.Invalid.
func ParseKeyPolicy(text string, root dfs.Path) (KeyPolicy, error) {
	if text == "" {
		return KeyPolicy{}, nil
	}
	if root.IsZero() {
		return KeyPolicy{}, dfs.Errorf(dfs.Invalid, "a policy of a key needs the directory of the buckets")
	}
	policy, err := iam.ParseKeyPolicy(text)
	return KeyPolicy{policy, root}, err
}

func (p KeyPolicy) bytes() int { return len(p.Policy.String()) }

// Credential returns the credential with an access key ID, which must not be changed; nil when there is none.
func (k *Keys) Credential(id string) *Credential {
	c, _ := k.credentials.Get(id)
	return c
}

// Credentials returns all credentials, sorted by ID. They must not be changed.
func (k *Keys) Credentials() []*Credential { return k.credentials.Values() }

// HasPolicies tells whether any key or credential has a policy.
func (k *Keys) HasPolicies() bool {
	return k.policyBytes+k.temporary.ofKeys.policyBytes+k.temporary.ofWorkloads.policyBytes > 0
}

// CheckAttach checks that a key, which need not exist yet, can get a policy and credentials from Attach. A nil policy
// stands for no change. Errors: dfs.Invalid, dfs.Exists, dfs.OverLimit.
func (k *Keys) CheckAttach(id dfs.KeyID, policy *KeyPolicy, credentials []Credential) error {
	if id == dfs.Anonymous {
		return dfs.Errorf(dfs.Invalid, "%s can have no policy and no credentials; publish with a bucket policy or a grant", id)
	}
	count, bytes := k.credentials.Len(), k.policyBytes // become the totals after the change
	if policy != nil {
		bytes += policy.bytes()
		if key := k.Get(id); key != nil {
			bytes -= key.Policy.bytes()
		}
	}
	for _, c := range credentials {
		if err := dfs.CheckAccessKeyID(c.ID); err != nil {
			return err
		}
		bytes += c.Session.bytes() // an upper bound: the policy of a replaced credential is not subtracted
		switch old := k.Credential(c.ID); {
		case old == nil:
			count++
		case old.Key != id: // a credential can replace only one of the same key
			return dfs.Errorf(dfs.Exists, "the access key ID %s stands for key %s; remove it first with 'dfs admin credential rm'", c.ID, old.Key)
		}
	}
	// A table that is above maxPolicyBytes already accepts changes that do not grow it.
	if count > maxCredentials || bytes > max(maxPolicyBytes, k.policyBytes) {
		return dfs.TableFull("a cluster has at most %d S3 credentials, and %d bytes of policies on keys: remove some", maxCredentials, maxPolicyBytes)
	}
	return nil
}

// Attach gives a key credentials, and replaces its policy unless policy is nil. CheckAttach must have passed.
// Errors: dfs.NotFound.
func (k *Keys) Attach(id dfs.KeyID, policy *KeyPolicy, credentials []Credential) error {
	old := k.Get(id)
	if old == nil {
		return noKey(id)
	}
	if policy != nil {
		key := *old
		key.Policy = *policy
		k.policyBytes += policy.bytes() - old.Policy.bytes()
		k.byID.Set(id, &key)
	}
	for _, c := range credentials {
		c.Key = id
		k.setCredential(&c)
	}
	return nil
}

func (k *Keys) setCredential(c *Credential) (replaced bool) {
	old, replaced := k.credentials.Set(c.ID, c)
	k.policyBytes += c.Session.bytes()
	if replaced {
		k.policyBytes -= old.Session.bytes()
	}
	return replaced
}

// ResealCredential stores the secret of a credential encrypted with another secret of the cluster. It does nothing
// unless the stored text is still oldText, because the credential may have been replaced meanwhile.
func (k *Keys) ResealCredential(id, oldText string, secret Sealed) {
	if old := k.Credential(id); old != nil && old.Secret.Text == oldText {
		c := *old
		c.Secret = secret
		k.setCredential(&c)
	}
}

// RemoveCredential ends a credential. Errors: dfs.NotFound.
func (k *Keys) RemoveCredential(id string) error {
	old, found := k.credentials.Delete(id)
	if !found {
		return dfs.Errorf(dfs.NotFound, "there is no S3 credential %.128q; 'dfs admin credential ls' lists them", id)
	}
	k.policyBytes -= old.Session.bytes()
	return nil
}

// forget cleans up after the removal of keys: it stops counting their policies, and deletes every credential whose
// key no longer exists.
func (k *Keys) forget(removed []*Key) {
	for _, key := range removed {
		k.policyBytes -= key.Policy.bytes()
	}
	for _, c := range k.Credentials() {
		if k.Get(c.Key) == nil {
			k.credentials.Delete(c.ID)
			k.policyBytes -= c.Session.bytes()
		}
	}
}

// policyRecord is a KeyPolicy in a snapshot.
type policyRecord struct {
	text string
	root dfs.Path
}

func (p KeyPolicy) record() policyRecord { return policyRecord{p.Policy.String(), p.Root} }

func (r *policyRecord) code(x *document.Coder) {
	document.SomeText(x, "policy", &r.text)
	document.Path(x, "buckets", &r.root)
}

// credentialRecord is a Credential in a snapshot.
type credentialRecord struct {
	Credential
	session policyRecord
}

// CodeCredentials writes the section of the credentials, or reads it after that of the keys.
func (k *Keys) CodeCredentials(x *document.Coder) {
	records := func(yield func(*credentialRecord) bool) {
		k.credentials.Scan(func(_ string, c *Credential) bool {
			return yield(&credentialRecord{*c, c.Session.record()})
		})
	}
	document.Records(x, "credentials", records, (*credentialRecord).code, k.takeCredential)
}

func (r *credentialRecord) code(x *document.Coder) {
	for x.Fields() {
		document.Text(x, "id", &r.ID)
		document.Text(x, "key", &r.Key)
		document.Number(x, "generation", &r.Generation, math.MaxUint64)
		document.Text(x, "sealed", &r.Secret.Text)
		document.Text(x, "sealed_by", &r.Secret.By)
		document.SomeInt(x, "expires_ms", &r.Expires)
		r.session.code(x)
	}
}

func (k *Keys) takeCredential(r *credentialRecord) (err error) {
	if k.Get(r.Key) == nil {
		return noKey(r.Key)
	}
	if r.Session, err = ParseKeyPolicy(r.session.text, r.session.root); err != nil {
		return err
	}
	if err := dfs.CheckAccessKeyID(r.ID); err != nil {
		return err
	}
	if replaced := k.setCredential(new(r.Credential)); replaced {
		return document.ErrTwice
	}
	return nil
}
