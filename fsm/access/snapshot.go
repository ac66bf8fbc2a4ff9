package access

import (
	"fmt"
	"math"

	"github.com/dfs-go/dfs-go/fsm/internal/document"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// CodeHeader writes the fields that the policy has in the header of nodes.json, or reads
// them into a policy that is new.
func (p *Policy) CodeHeader(x *document.Coder) {
	document.SomeBool(x, "secured", &p.Required)
	document.SomeBool(x, "encrypted", &p.Encrypted)
	document.SomeBool(x, "encrypted_at_rest", &p.EncryptedAtRest)
	document.SomeNumber(x, "epoch", &p.Epoch, math.MaxUint64)
}

// Code does the same for its sections.
func (p *Policy) Code(x *document.Coder) {
	section(x, "secrets", &p.Secrets, maxSecrets, func(s *Secret) {
		document.Text(x, "fingerprint", &s.Fingerprint)
		document.Text(x, "certificate", &s.Certificate)
		document.SomeBool(x, "dropped", &s.Dropped)
	})
	section(x, "enrolments", &p.Nodes, maxEnrolments, func(e *Enrolment) {
		document.Text(x, "id", &e.ID)
		document.SomeText(x, "key", &e.Key)
		document.List(x, "waiting", &e.Waiting, func(key *dfs.Fingerprint, x *document.Coder) {
			for x.Fields() {
				document.Text(x, "key", key)
			}
		})
	})
}

// section writes or reads a list of at most so many records.
func section[T any](x *document.Coder, name string, list *[]T, most int, fields func(*T)) {
	x.Section(name, func() {
		for _, record := range *list {
			for x.Fields() {
				fields(&record)
			}
		}
	}, func() error {
		if len(*list) == most {
			return fmt.Errorf("there are more than %d", most)
		}
		var record T
		for x.Fields() {
			fields(&record)
		}
		*list = append(*list, record)
		return nil
	})
}

// codeTexts is a list of records that have one text each.
func codeTexts(x *document.Coder, list, field string, texts *[]string) {
	document.List(x, list, texts, func(text *string, x *document.Coder) {
		for x.Fields() {
			document.Text(x, field, text)
		}
	})
}

// keyRecord is a key with its paths as text.
type keyRecord struct {
	Key
	root    string
	granted []string
	user    dfs.FederatedUser
	login   int64 // user.LastLogin, in Unix milliseconds
	policy  policyRecord
	uid     uint32
	gids    []uint64
}

// Code writes the section of the keys, or reads it into Keys that are new.
func (k *Keys) Code(x *document.Coder) {
	var records []keyRecord
	for _, key := range k.All() {
		record := keyRecord{Key: *key, root: key.Root.String(), granted: dfs.FormatGrants(key.Grants), policy: key.Policy.record()}
		if key.User != nil {
			record.user = *key.User
			record.login = dfs.MillisOf(key.User.LastLogin)
		}
		if key.Unix != nil {
			record.uid = key.Unix.UID
			for _, gid := range key.Unix.Groups {
				record.gids = append(record.gids, uint64(gid))
			}
		}
		records = append(records, record)
	}
	section(x, "keys", &records, maxKeys+maxWorkloads+1, func(r *keyRecord) { // and dfs.Anonymous
		document.Text(x, "id", &r.ID)
		document.Number(x, "generation", &r.Generation, math.MaxUint64)
		document.SomeText(x, "sealed", &r.Secret.Text)
		document.SomeText(x, "sealed_by", &r.Secret.By)
		document.SomeText(x, "maker", &r.Maker)
		document.Text(x, "root", &r.root)
		codeTexts(x, "grants", "grant", &r.granted)
		r.policy.code(x)
		document.List(x, "forms", &r.Forms, func(form *KeyForm, x *document.Coder) {
			for x.Fields() {
				document.Text(x, "fingerprint", &form.CA)
				document.Number(x, "generation", &form.Generation, math.MaxUint64)
			}
		})
		document.SomeBool(x, "disabled", &r.Disabled)
		document.SomeText(x, "provider", &r.user.Provider)
		document.SomeText(x, "issuer", &r.user.Issuer)
		document.SomeText(x, "sub", &r.user.Subject)
		codeTexts(x, "groups", "group", &r.user.Groups)
		document.SomeNumber(x, "groups_ms", &r.GroupsAt, math.MaxUint64)
		document.SomeBool(x, "workload", &r.user.Workload)
		document.SomeText(x, "name", &r.user.Name)
		document.SomeText(x, "email", &r.user.Email)
		document.SomeBool(x, "email_verified", &r.user.EmailVerified)
		document.SomeInt(x, "login_ms", &r.login)
		codeTexts(x, "earlier_groups", "group", &r.EarlierGroups)
		document.SomeNumber(x, "earlier_until", &r.EarlierUntil, math.MaxUint64)
		document.SomeInt(x, "restored_ms", &r.Restored)
		codeTexts(x, "prepared", "path", &r.prepared)
		document.SomeNumber(x, "uid", &r.uid, math.MaxUint32)
		document.SomeNumbers(x, "gids", &r.gids, math.MaxUint32)
	})
	for i := 0; i < len(records) && x.Reads() && x.Good(); i++ { // only when reading
		if err := k.take(records[i]); err != nil {
			x.Fail(fmt.Errorf("keys, record %d: %w", i, err))
		}
	}
}

// take validates a key that was read, and stores it.
func (k *Keys) take(r keyRecord) (err error) {
	key := r.Key
	if _, err = dfs.ParseKeyID(string(key.ID)); err != nil {
		return err
	}
	if key.Root, err = dfs.ParsePath(r.root); err != nil {
		return err
	}
	if key.Grants, err = dfs.ParseGrants(r.granted); err != nil {
		return err
	}
	if key.Policy, err = ParseKeyPolicy(r.policy.text, r.policy.root); err != nil {
		return err
	}
	if r.user.Provider != "" {
		key.User = new(r.user)
		key.User.LastLogin = dfs.TimeOfMillis(r.login)
	}
	if r.uid != 0 { // 0 stands for no Unix user
		key.Unix = &dfs.UnixUser{UID: r.uid}
		for _, gid := range r.gids {
			key.Unix.Groups = append(key.Unix.Groups, uint32(gid))
		}
		if err := key.Unix.Check(); err != nil {
			return err
		}
	}
	k.policyBytes += key.Policy.bytes()
	if _, twice := k.byID.Set(key.ID, &key); twice {
		return document.ErrTwice
	}
	return nil
}
