package access

import (
	"github.com/dfs-go/dfs-go/fsm/internal/document"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// Home directories, policies and ACLs outlive a key, and know it only by its name. So from level 13
// on, the names of removed keys are remembered, and their rights do not pass to a namesake. It would
// not do to look for a home or a policy instead: operators prepare both before a key exists.

// removedKey records who had a name. The name of a person is remembered for good. Any other name is remembered
// while a bucket's policy or ACL allows it something.
type removedKey struct {
	id              dfs.KeyID
	issuer, subject string // of a federated user
	person          bool   // it was a federated user, and no workload
}

// RecordRemoved remembers the name of each key in earlier that no longer exists, and forgets the names that
// need no protection any more. favoured is the result of Buckets.Favoured.
func (k *Keys) RecordRemoved(earlier []*Key, favoured map[dfs.KeyID]uint64) {
	for _, key := range earlier {
		if k.Get(key.ID) != nil {
			continue // the key still exists
		}
		if old, _ := k.removed.Get(key.ID); old.person {
			continue // the name stays reserved for the person who had it before
		}
		gone := removedKey{id: key.ID}
		if key.User != nil {
			gone.issuer, gone.subject = key.User.Issuer, key.User.Subject
			gone.person = !key.isWorkload()
		}
		k.removed.Set(key.ID, gone)
	}
	for _, gone := range k.removed.Values() {
		if _, named := favoured[gone.id]; !named && !gone.person {
			k.removed.Delete(gone.id)
		}
	}
}

// WasRemoved tells whether a name is free, and remembered as that of a removed key.
func (k *Keys) WasRemoved(id dfs.KeyID) bool {
	_, removed := k.removed.Get(id)
	return removed && k.Get(id) == nil
}

// isFreeFor tells whether a new user can have a name. The name of a removed key is free only for the user who had it.
func (k *Keys) isFreeFor(user *dfs.FederatedUser, id dfs.KeyID) bool {
	if k.Get(id) != nil {
		return false
	}
	gone, removed := k.removed.Get(id)
	sameUser := gone.issuer == user.Issuer && gone.subject == user.Subject
	return !removed || sameUser
}

// CodeRemoved writes the section of the removed keys, or reads it into Keys that are new.
func (k *Keys) CodeRemoved(x *document.Coder) {
	const name = "removed_keys"
	if !x.Optional(name, k.removed.Len() > 0) {
		return
	}
	records := func(yield func(*removedKey) bool) {
		k.removed.Scan(func(_ dfs.KeyID, gone removedKey) bool { return yield(&gone) })
	}
	code := func(gone *removedKey, x *document.Coder) {
		for x.Fields() {
			document.Text(x, "id", &gone.id)
			document.SomeText(x, "issuer", &gone.issuer)
			document.SomeText(x, "sub", &gone.subject)
			document.SomeBool(x, "person", &gone.person)
		}
	}
	take := func(gone *removedKey) error {
		if _, twice := k.removed.Set(gone.id, *gone); twice {
			return document.ErrTwice
		}
		return nil
	}
	document.Records(x, name, records, code, take)
}
