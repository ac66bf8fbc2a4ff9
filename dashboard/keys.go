package dashboard

import (
	"cmp"
	"errors"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/client/s3bucket"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// This file has the handlers of the page of keys. An "expiring pair" is an S3 access key pair with an expiry, which an
// application gets in place of the secret of its key; see addApplicationKey.

type keyRow struct {
	admin.Key
	AccessKey string    `json:"access_key,omitempty"` // the ID of its expiring pair, if it has one
	Expires   time.Time `json:"expires,omitzero"`     // of that pair
	LastAdmin bool      `json:"last_admin,omitempty"` // the only working key with the grant admin
}

func listKeys(c *request) (any, error) {
	keys, err := c.admin.Keys(c.ctx)
	if err != nil {
		return nil, err
	}
	pairs, err := c.expiringPairs()
	if err != nil {
		return nil, err
	}
	admins := slices.DeleteFunc(slices.Clone(keys), func(k admin.Key) bool { return !isWorkingAdmin(k) })
	text := strings.ToLower(c.query.Get("text"))
	var rows []keyRow
	for _, k := range keys {
		if mentions(k, text) {
			pair := pairs[k.ID] // zero if the key has none
			lastAdmin := len(admins) == 1 && admins[0].ID == k.ID
			rows = append(rows, keyRow{Key: k, AccessKey: pair.ID, Expires: pair.Expires, LastAdmin: lastAdmin})
		}
	}
	return pageOf(rows, c.query.Get("after"), func(k keyRow) string { return k.ID })
}

func isWorkingAdmin(k admin.Key) bool {
	return !k.Disabled && !k.Lost && slices.Contains(k.Grants, "admin")
}

// mentions tells whether a text in lower case is in the name of a key, or in what is known of its user.
func mentions(k admin.Key, text string) bool {
	names := []string{k.ID}
	if k.User != nil {
		names = append(names, k.User.Name, k.User.Email, k.User.Subject)
	}
	return slices.ContainsFunc(names, func(name string) bool { return strings.Contains(strings.ToLower(name), text) })
}

// pageOf returns one page of a list that is sorted by name. The page begins behind the name given in after.
func pageOf[T any](all []T, after string, name func(T) string) (page[T], error) {
	items := func(yield func(T, error) bool) {
		for _, item := range all {
			if !yield(item, nil) {
				return
			}
		}
	}
	return collect(itemsAfter(items, after, name), pageSize, name, func(item T) (T, bool) { return item, true })
}

// checkFullPaths refuses a grant like write:app. The cluster would make the directory /app for it,
// although the bucket app may be meant.
func (c *request) checkFullPaths() error {
	for _, grant := range c.query["grant"] {
		right, name, _ := strings.Cut(grant, ":")
		isRelative := name != "" && name[0] != '/'
		if _, err := dfs.ParseGrant(grant); err != nil || !isRelative {
			continue // the cluster itself refuses a malformed grant
		}
		settings, err := s3bucket.ReadSettings(c.ctx, c.admin)
		if err != nil {
			return err
		}
		return dfs.Errorf(dfs.Invalid, "%s needs a full path: write %s:%s for a bucket, or %[2]s:/%[4]s for a directory", grant, right, path.Join(settings.Root(), name), name)
	}
	return nil
}

func addKey(c *request) (any, error) {
	if err := c.checkFullPaths(); err != nil {
		return nil, err
	}
	return c.admin.AddKey(c.ctx, admin.Key{ID: c.query.Get("id"), Grants: c.query["grant"], Root: c.query.Get("root")})
}

// renewKey gives a key a new secret, and returns it. It returns a new expiring pair instead if the query has "days",
// or if the key has such a pair now. The new pair lasts for "days"; without a positive number of days, it expires
// when the old pair would have.
func renewKey(c *request) (any, error) {
	id := c.query.Get("id")
	days, badDays := c.days("days")
	pairs, err := c.expiringPairs()
	if err := cmp.Or(badDays, err); err != nil {
		return nil, err
	}
	expires := pairs[id].Expires
	switch {
	case days > 0:
		expires = daysFromNow(days)
	case expires.IsZero() && !c.query.Has("days"): // an ordinary key
		return c.admin.RenewKey(c.ctx, id, noWait)
	case expires.Before(time.Now()): // there is no future expiry to take over
		return nil, dfs.Errorf(dfs.Conflict, "the secret of %s has ended; choose when the new one expires", id)
	}
	if _, err := c.admin.RenewKey(c.ctx, id, noWait); err != nil { // this ends the old pair too
		return nil, err
	}
	pair, err := c.addExpiringPair(id, expires)
	if err != nil {
		return nil, dfs.Errorf(dfs.CodeOf(err), "the old secret has ended, but there is no new one yet; renew %s again: %w", id, err)
	}
	return pair, nil
}

func removeKey(c *request) (any, error) { return c.admin.RemoveKey(c.ctx, c.query.Get("id"), noWait) }

func disableKey(c *request) (any, error) { return c.admin.DisableKey(c.ctx, c.query.Get("id"), noWait) }

func enableKey(c *request) (any, error) { return c.admin.EnableKey(c.ctx, c.query.Get("id")) }

func grant(c *request) (any, error) {
	if err := c.checkFullPaths(); err != nil {
		return nil, err
	}
	return c.admin.Grant(c.ctx, c.query.Get("id"), c.query["grant"]...)
}

func revoke(c *request) (any, error) {
	return c.admin.Revoke(c.ctx, c.query.Get("id"), noWait, c.query["grant"]...)
}

// revealKey returns the text of a key and its S3 secret. It refuses a key with an expiring pair.
func revealKey(c *request) (any, error) {
	id := c.query.Get("id")
	pairs, err := c.expiringPairs()
	if err != nil {
		return nil, err
	}
	if _, hasPair := pairs[id]; hasPair {
		return nil, dfs.Errorf(dfs.Conflict, "the secret of %s expires, and was shown only once; renew the key to get a new one", id)
	}
	text, err := c.admin.RevealKey(c.ctx, id)
	if err != nil {
		return nil, err
	}
	return withS3Secret(admin.Change{ID: id, Key: text})
}

// listCredentials returns a page of the imported S3 credentials. It leaves out the expiring pairs of
// addApplicationKey: they are managed through their keys, and removing a pair would remove the expiry of its key.
func listCredentials(c *request) (any, error) {
	all, err := c.admin.Credentials(c.ctx)
	if err != nil && !errors.Is(err, client.ErrConflict) { // a cluster that is not secured has none
		return nil, err
	}
	imported := slices.DeleteFunc(all, isExpiringPair)
	return pageOf(imported, c.query.Get("after"), func(row admin.Credential) string { return row.ID })
}

func removeCredential(c *request) (any, error) {
	return c.admin.RemoveCredential(c.ctx, c.query.Get("id"))
}
