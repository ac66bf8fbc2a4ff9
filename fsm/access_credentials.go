package fsm

import (
	"cmp"

	"github.com/dfs-go/dfs-go/fsm/access"
	"github.com/dfs-go/dfs-go/internal/codec"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/iam"
)

// The commands that attach S3 credentials and policies to keys. They are for admins: a policy can allow anything.

const (
	maxSealedText = 8 << 10 // bytes of the secret of a credential or the token of a webhook, sealed
	// MaxImportedCredentials is how many one ImportKey may bring.
	MaxImportedCredentials = 4
)

func codeSealedText(s *access.Sealed, x *codec.Coder) {
	codec.Text(x, &s.Text, maxSealedText)
	x.Fingerprint(&s.By)
}

// ImportKey attaches a policy and S3 credentials to a key. It can make a missing key in the same step.
type ImportKey struct {
	ID      dfs.KeyID
	Secret  *access.Sealed       // unless nil, a missing key is made with this secret
	Grants  []dfs.Grant          // of a key that is made
	Buckets dfs.Path             // the directory of the buckets that the policies name
	Policy  *string              // replaces the key's policy; nil keeps it, and "" removes it
	Add     []ImportedCredential // S3 credentials to attach
}

// ImportedCredential is an access.Credential in the log.
type ImportedCredential struct {
	ID      string // the access key ID
	Secret  access.Sealed
	Session string // a session policy, or ""
	Expires int64  // in Unix milliseconds; 0 for never
}

func (c *ImportKey) code(x *codec.Coder) {
	x.KeyID(&c.ID)
	codec.Optional(x, &c.Secret, func(x *codec.Coder, s *access.Sealed) { codeSealed(s, x) })
	x.Grants(&c.Grants)
	x.Path(&c.Buckets)
	codec.Optional(x, &c.Policy, func(x *codec.Coder, text *string) { codec.Text(x, text, iam.MaxKeyPolicy) })
	codec.List(x, &c.Add, func(c *ImportedCredential, x *codec.Coder) {
		codec.Text(x, &c.ID, dfs.MaxAccessKeyID)
		codeSealedText(&c.Secret, x)
		codec.Text(x, &c.Session, iam.MaxKeyPolicy)
		x.Int(&c.Expires)
	})
}

func (c *ImportKey) tailLevel() uint64 { return levelOfGrants(c.Grants) }

func (c *ImportKey) apply(tx *transaction) (Result, error) {
	if len(c.Add) > MaxImportedCredentials {
		return Result{}, dfs.Errorf(dfs.Invalid, "one request brings at most %d credentials", MaxImportedCredentials)
	}
	var policy *access.KeyPolicy
	if c.Policy != nil {
		parsed, err := tx.parseKeyPolicy(*c.Policy, c.Buckets)
		if err != nil {
			return Result{}, err
		}
		policy = &parsed
	}
	credentials := make([]access.Credential, len(c.Add))
	for i, given := range c.Add {
		session, err := tx.parseKeyPolicy(given.Session, c.Buckets)
		if err := cmp.Or(err, tx.checkSealed(given.Secret)); err != nil {
			return Result{}, err
		}
		credentials[i] = access.Credential{ID: given.ID, Generation: tx.applied, Secret: given.Secret, Session: session, Expires: given.Expires}
		if old := tx.keys.Credential(given.ID); old != nil && old.Secret == given.Secret {
			credentials[i].Generation = old.Generation // the secret is the same, so the credential is not renewed
		}
	}
	if err := tx.keys.CheckAttach(c.ID, policy, credentials); err != nil {
		return Result{}, err
	}
	old := tx.keys.Get(c.ID)
	switch {
	case old == nil && c.Secret != nil:
		add := &AddKey{ID: c.ID, Secret: *c.Secret, Root: dfs.Root, Grants: c.Grants}
		if _, err := add.apply(tx); err != nil {
			return Result{}, err
		}
	case old != nil && policy != nil:
		changed := old.Policy.Policy.String() != *c.Policy || old.Policy.Root != policy.Root
		if changed {
			tx.endAccessTokens() // the new policy may take a right to read away
		}
	}
	return Result{}, tx.keys.Attach(c.ID, policy, credentials)
}

// parseKeyPolicy parses the policy of a key, and refuses the features that the level does not have yet. Root is the
// directory of the buckets.
func (tx *transaction) parseKeyPolicy(text string, root dfs.Path) (access.KeyPolicy, error) {
	given := text != "" && !root.IsZero()
	if given && tx.level < dfs.ConditionsLevel {
		if err := iam.CheckBasicKeyPolicy(text); err != nil {
			return access.KeyPolicy{}, err
		}
	}
	if given && tx.level < dfs.WorkloadsLevel {
		if err := iam.CheckKeyPolicyWithoutClaims(text); err != nil {
			return access.KeyPolicy{}, err
		}
	}
	return access.ParseKeyPolicy(text, root)
}

// RemoveCredential ends an S3 credential.
type RemoveCredential struct{ ID string }

func (c *RemoveCredential) code(x *codec.Coder) { codec.Text(x, &c.ID, dfs.MaxAccessKeyID) }

func (c *RemoveCredential) apply(tx *transaction) (Result, error) {
	return Result{}, tx.keys.RemoveCredential(c.ID)
}

// ResealText stores the secret of a credential, or the token of a webhook, sealed under a new secret of the cluster.
// It does nothing if the stored text is no longer Old.
type ResealText struct {
	Webhook bool // Name is that of a webhook, and not the ID of a credential
	Name    string
	Old     string // the sealed text that is replaced
	New     access.Sealed
}

func (c *ResealText) code(x *codec.Coder) {
	x.Bool(&c.Webhook)
	codec.Text(x, &c.Name, dfs.MaxAccessKeyID)
	codec.Text(x, &c.Old, maxSealedText)
	codeSealedText(&c.New, x)
}

func (c *ResealText) apply(tx *transaction) (Result, error) {
	if err := tx.checkSealed(c.New); err != nil {
		return Result{}, err
	}
	if !c.Webhook {
		tx.keys.ResealCredential(c.Name, c.Old, c.New)
	} else if w := tx.outbox.Get(c.Name); w != nil && w.Token.Text == c.Old {
		w.Token = c.New
	}
	return Result{}, nil
}

// Credential returns an S3 credential, which must not be changed; nil when there is none.
func (s *State) Credential(id string) *access.Credential { return s.keys.Credential(id) }

// Credentials returns all S3 credentials, sorted by ID. They must not be changed.
func (s *State) Credentials() []*access.Credential { return s.keys.Credentials() }

// NeedsContext tells whether any policy, ACL or notification rule may read the context of a caller, such as its
// address. Otherwise the context would only lengthen the log. The result is always false below GrantsLevel.
func (s *State) NeedsContext() bool {
	return s.buckets.Policies > 0 || s.buckets.Open > 0 || s.buckets.Notifies() || s.keys.HasPolicies()
}
