package access

import (
	"slices"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

// MaxKeyForms bounds Key.Forms.
const MaxKeyForms = maxSecrets

// KeyForm has the parts of a key's printed text that depend on the cluster, as they were in an earlier cluster. S3
// clients sign with the whole text, so the old text has to stay valid after a restore.
type KeyForm struct {
	CA         dfs.Fingerprint
	Generation uint64
}

// Restore adds a key of another cluster. Errors: those of Add and CheckAttach, and dfs.NotFound for the maker.
func (k *Keys) Restore(key Key, policy KeyPolicy) error {
	if key.Maker != "" {
		if maker := k.Get(key.Maker); maker == nil || maker.Maker != "" {
			return noKey(key.Maker)
		}
		forbidden := func(g dfs.Grant) bool { return beyondWrite(g.Right) && g != dfs.AllUsers }
		if slices.ContainsFunc(key.Grants, forbidden) {
			return dfs.Errorf(dfs.Invalid, "a key that %s has made can have only read, add and write", key.Maker)
		}
	}
	if len(key.Forms) > MaxKeyForms {
		return dfs.Errorf(dfs.Invalid, "a key has at most %d earlier forms", MaxKeyForms)
	}
	if err := k.CheckAttach(key.ID, &policy, nil); err != nil {
		return err
	}
	if key.User != nil {
		if err := k.prepareRestoredUser(&key); err != nil {
			return err
		}
	}
	// Add the key without its maker, and then store it with the maker. Add would refuse a grant that the maker has
	// lost since making the key. Keeping such a grant is safe, because Rights checks the maker for each request.
	unbound := key
	unbound.Maker = ""
	if err := k.Add(unbound); err != nil {
		return err
	}
	key.Grants = k.Get(key.ID).Grants // Add has removed duplicates
	k.byID.Set(key.ID, &key)
	return k.Attach(key.ID, &policy, nil)
}
