package access

import (
	"slices"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

// MaxKeyForms bounds Key.Forms.
const MaxKeyForms = maxSecrets

// KeyForm is what the printed text of a key had in another cluster, besides its ID and its secret.
// S3 clients sign with the whole text, so it has to stay valid after a restore.
type KeyForm struct {
	CA         dfs.Fingerprint
	Generation uint64
}

// Restore adds a key of another cluster. Its maker may have lost grants since making it, which
// Rights takes into account. Errors: those of Add and CheckAttach, and dfs.NotFound for the maker.
func (k *Keys) Restore(key Key, policy KeyPolicy) error {
	if key.Maker != "" {
		if maker := k.Get(key.Maker); maker == nil || maker.Maker != "" {
			return noKey(key.Maker)
		}
		if slices.ContainsFunc(key.Grants, func(g dfs.Grant) bool { return g.Right > dfs.RightWrite && g != dfs.AllUsers }) {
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
	unbound := key
	unbound.Maker = ""
	if err := k.Add(unbound); err != nil {
		return err
	}
	key.Grants = k.Get(key.ID).Grants
	k.byID.Set(key.ID, &key)
	return k.Attach(key.ID, &policy, nil)
}
