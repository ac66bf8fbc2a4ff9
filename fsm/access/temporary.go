package access

import (
	"math"
	"slices"

	"github.com/dfs-go/dfs-go/fsm/internal/document"
	"github.com/dfs-go/dfs-go/fsm/internal/ordered"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/iam"
)

// Bounds of temporary credentials. From level 9 on, the credentials of workloads are counted separately, against the
// same bounds.
const (
	MaxTemporary       = 65536
	maxTemporaryPerKey = MaxTemporary / 4
	maxSessionBytes    = 32 << 20 // of all their policies and claims
)

// A key with fewer than reservedPerKey credentials may exceed the bounds above by a reserve, so that some busy keys
// cannot keep everybody else from signing in.
const (
	reservedPerKey    = 4
	reservedTemporary = maxKeys * reservedPerKey
	reservedBytes     = maxKeys * dfs.MaxSessionPolicy
)

// Temporary is a credential that stands for a key until it expires. Its secrets are derived from
// the key's secret, so it is removed when the key gets a new secret.
type Temporary struct {
	ID         dfs.TemporaryID
	Key        dfs.KeyID
	Generation uint64 // log index of the entry that issued it
	Created    int64  // Unix milliseconds
	Expires    int64  // Unix milliseconds. The NameNode that admits a request checks it.
	Login      bool   // it is accepted wherever a key is; else by S3 only
	Name       string // of the session, for the audit log
	Session    KeyPolicy
	Token      *IssuedFor // the provider's token for which it was issued, or nil; from level 9 on
}

// IssuedFor is what a credential keeps of the token for which it was issued. It is never changed.
type IssuedFor struct {
	Workload bool
	Groups   []string   // of a workload: the groups in its token that a rule names
	Claims   iam.Claims // for policies
}

func (t *Temporary) ofWorkload() bool { return t.Token != nil && t.Token.Workload }

func (t *Temporary) tokenBytes() (bytes int) {
	if t.Token == nil {
		return 0
	}
	for _, group := range t.Token.Groups {
		bytes += len(group)
	}
	return bytes + len(t.Token.Claims)
}

// Caller returns the Caller of a request that is made with the credential.
func (t *Temporary) Caller() Caller {
	return Caller{Key: t.Key, Generation: t.Generation, Credential: t.ID.String()}
}

// Ended returns the error for a temporary credential that has expired or was ended. Expired credentials are deleted,
// so the two causes cannot be told apart.
func Ended(id string) error {
	return dfs.Errorf(dfs.Unauthenticated, "the temporary credential %s has expired or was ended; sign in again", id)
}

// temporaries is the table of temporary credentials. The other fields are derived from byID.
type temporaries struct {
	byID                ordered.Map[dfs.TemporaryID, *Temporary]
	perKey              ordered.Map[dfs.KeyID, int] // how many each key has
	ofKeys, ofWorkloads tally                       // workloads have bounds of their own
}

// tally is the number and the size of some credentials.
type tally struct{ count, policyBytes, tokenBytes int }

func (sum *tally) bytes() int { return sum.policyBytes + sum.tokenBytes }

// add adds a credential to the tally if sign is 1, and subtracts it if sign is -1.
func (sum *tally) add(t *Temporary, sign int) {
	sum.count += sign
	sum.policyBytes += sign * t.Session.bytes()
	sum.tokenBytes += sign * t.tokenBytes()
}

func (all *temporaries) tallyOf(t *Temporary) *tally {
	if t.ofWorkload() {
		return &all.ofWorkloads
	}
	return &all.ofKeys
}

func newTemporaries() temporaries {
	return temporaries{byID: ordered.NewMap[dfs.TemporaryID, *Temporary](), perKey: ordered.NewMap[dfs.KeyID, int]()}
}

func (all *temporaries) copy() temporaries {
	return temporaries{all.byID.Copy(), all.perKey.Copy(), all.ofKeys, all.ofWorkloads}
}

// origin says where a credential that is being added comes from.
type origin int

const (
	newlyIssued origin = iota
	fromSnapshot
)

// admit checks that a credential can be added. A credential from a snapshot may always use the reserve: a snapshot
// is not in the order of issue, so it does not show which credentials used the reserve. Errors: dfs.Conflict,
// dfs.OverQuota.
func (all *temporaries) admit(t *Temporary, from origin) error {
	_, taken := all.byID.Get(t.ID)
	count, _ := all.perKey.Get(t.Key)
	maxCount, maxBytes := MaxTemporary, maxSessionBytes
	if count < reservedPerKey || from == fromSnapshot {
		maxCount += reservedTemporary
		maxBytes += reservedBytes
	}
	used := all.tallyOf(t)
	bytes := t.Session.bytes() + t.tokenBytes()
	tooLarge := bytes > 0 && used.bytes()+bytes > maxBytes // a credential that needs no bytes always fits
	switch {
	case taken || t.ID == 0: // 0 is no ID
		return dfs.Errorf(dfs.Conflict, "the ID %s is taken; try again", t.ID)
	case count >= maxTemporaryPerKey:
		return dfs.Errorf(dfs.OverQuota, "key %s has %d temporary credentials, which is its share; use each until it expires", t.Key, count)
	case used.count >= maxCount || tooLarge:
		return dfs.Errorf(dfs.OverQuota, "the cluster has reached its limit of %d temporary credentials or %d bytes of session policies, and key %s has %d; end some, or wait until they have expired",
			MaxTemporary, maxSessionBytes, t.Key, count)
	}
	return nil
}

func (all *temporaries) add(t *Temporary) {
	all.byID.Set(t.ID, t)
	count, _ := all.perKey.Get(t.Key)
	all.perKey.Set(t.Key, count+1)
	all.tallyOf(t).add(t, 1)
}

func (all *temporaries) remove(t *Temporary) {
	all.byID.Delete(t.ID)
	if count, _ := all.perKey.Get(t.Key); count > 1 {
		all.perKey.Set(t.Key, count-1)
	} else {
		all.perKey.Delete(t.Key)
	}
	all.tallyOf(t).add(t, -1)
}

func (all *temporaries) find(wanted func(*Temporary) bool) (found []*Temporary) {
	all.byID.Scan(func(_ dfs.TemporaryID, t *Temporary) bool {
		if wanted(t) {
			found = append(found, t)
		}
		return true
	})
	return found
}

func (all *temporaries) removeIf(wanted func(*Temporary) bool) {
	for _, t := range all.find(wanted) {
		all.remove(t)
	}
}

// Temporary returns a temporary credential, which must not be changed; nil when there is none.
func (k *Keys) Temporary(id dfs.TemporaryID) *Temporary {
	t, _ := k.temporary.byID.Get(id)
	return t
}

// CountTemporary returns how many temporary credentials there are.
func (k *Keys) CountTemporary() int { return k.temporary.byID.Len() }

// FindTemporary returns the temporary credentials for which wanted is true, sorted by ID. They must not be changed.
func (k *Keys) FindTemporary(wanted func(*Temporary) bool) []*Temporary {
	return k.temporary.find(wanted)
}

// AddTemporary gives a key a temporary credential. Errors: dfs.NotFound, dfs.Conflict, dfs.OverQuota.
func (k *Keys) AddTemporary(t Temporary) error { return k.addTemporary(t, newlyIssued) }

func (k *Keys) addTemporary(t Temporary, from origin) error {
	key := k.Get(t.Key)
	if key == nil || key.ID == dfs.Anonymous {
		return noKey(t.Key)
	}
	t.Key = key.ID // the same text; to save memory, all credentials of a key share one string
	if err := k.temporary.admit(&t, from); err != nil {
		return err
	}
	k.temporary.add(&t)
	return nil
}

// MayEnd tells whether the caller may see and end a temporary credential: the caller manages the credential's key,
// or has that key itself. Many jobs share the key of a workload, so a job must also have the credential's groups.
func (k *Keys) MayEnd(r Rights, t *Temporary) bool {
	key := k.Get(t.Key)
	if r.Manages(key) {
		return true
	}
	if t.Key != r.id {
		return false
	}
	if !key.isWorkload() {
		return true
	}
	groups, _ := groupsOf(t, key)
	return slices.Equal(groups, r.own.User.Groups)
}

// EndTemporary removes a temporary credential, and tells whether there was one.
func (k *Keys) EndTemporary(id dfs.TemporaryID) bool {
	t := k.Temporary(id)
	if t != nil {
		k.temporary.remove(t)
	}
	return t != nil
}

// EndAllTemporary removes all temporary credentials.
func (k *Keys) EndAllTemporary() { k.temporary = newTemporaries() }

// temporaryRecord is a Temporary in a snapshot.
type temporaryRecord struct {
	Temporary
	session policyRecord
	token   IssuedFor // zero if Temporary.Token is nil
}

// CodeTemporary writes the section of the temporary credentials, or reads it after that of the keys.
func (k *Keys) CodeTemporary(x *document.Coder) {
	const name = "temporary_credentials"
	if !x.Optional(name, k.temporary.byID.Len() > 0) {
		return
	}
	records := func(yield func(*temporaryRecord) bool) {
		k.temporary.byID.Scan(func(_ dfs.TemporaryID, t *Temporary) bool {
			r := temporaryRecord{Temporary: *t, session: t.Session.record()}
			if t.Token != nil {
				r.token = *t.Token
			}
			return yield(&r)
		})
	}
	document.Records(x, name, records, (*temporaryRecord).code, k.takeTemporary)
}

func (r *temporaryRecord) code(x *document.Coder) {
	for x.Fields() {
		document.Hex(x, "id", &r.ID, 16)
		document.Text(x, "key", &r.Key)
		document.Number(x, "generation", &r.Generation, math.MaxUint64)
		document.Int(x, "created_ms", &r.Created)
		document.Int(x, "expires_ms", &r.Expires)
		document.SomeBool(x, "login", &r.Login)
		document.SomeText(x, "session_name", &r.Name)
		r.session.code(x)
		document.SomeBool(x, "workload", &r.token.Workload)
		codeTexts(x, "groups", "group", &r.token.Groups)
		document.SomeText(x, "claims", &r.token.Claims)
	}
}

func (k *Keys) takeTemporary(r *temporaryRecord) (err error) {
	if r.Session, err = ParseKeyPolicy(r.session.text, r.session.root); err != nil {
		return err
	}
	if r.token.Workload || r.token.Claims != "" { // every token has at least one of the two
		r.Token = new(r.token)
	}
	return k.addTemporary(r.Temporary, fromSnapshot)
}
