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
// application gets in place of the secret of its key; see addApplicationKey. The argument false of RenewKey and the
// like means not to wait for the DataNodes.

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
	admins := slices.DeleteFunc(slices.Clone(keys), func(k admin.Key) bool { return k.Disabled || k.Lost || !slices.Contains(k.Grants, "admin") })
	var rows []keyRow
	for _, k := range keys {
		if mentions(k, strings.ToLower(c.query.Get("text"))) {
			rows = append(rows, keyRow{k, pairs[k.ID].ID, pairs[k.ID].Expires, len(admins) == 1 && admins[0].ID == k.ID})
		}
	}
	return pageOf(rows, c.query.Get("after"), func(k keyRow) string { return k.ID })
}

// mentions tells whether a text in lower case is in the name of a key, or in what is known of its user.
func mentions(k admin.Key, text string) bool {
	names := []string{k.ID}
	if k.User != nil {
		names = append(names, k.User.Name, k.User.Email, k.User.Subject)
	}
	return slices.ContainsFunc(names, func(name string) bool { return strings.Contains(strings.ToLower(name), text) })
}

// pageOf returns a page of a list that is in the order of its names.
func pageOf[T any](all []T, after string, name func(T) string) (page[T], error) {
	items := func(yield func(T, error) bool) {
		for _, item := range all {
			if !yield(item, nil) {
				return
			}
		}
	}
	return collect(behind(items, after, name), pageSize, name, func(item T) (T, bool) { return item, true })
}

// checkFullPaths refuses a grant like write:app. The cluster would make the directory /app for it,
// although the bucket app may be meant.
func (c *request) checkFullPaths() error {
	for _, grant := range c.query["grant"] {
		right, name, _ := strings.Cut(grant, ":")
		if _, err := dfs.ParseGrant(grant); err != nil || name == "" || name[0] == '/' {
			continue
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

// renewKey gives a key a new secret. A key with an expiring pair (see addApplicationKey) gets a new pair instead,
// which lasts for "days", or else expires at the same time as the old one. With "days", any key gets such a pair.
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
		return c.admin.RenewKey(c.ctx, id, false)
	case expires.Before(time.Now()):
		return nil, dfs.Errorf(dfs.Conflict, "the secret of %s has ended; choose when the new one expires", id)
	}
	if _, err := c.admin.RenewKey(c.ctx, id, false); err != nil {
		return nil, err
	}
	pair, err := c.addExpiringPair(id, expires)
	if err != nil {
		return nil, dfs.Errorf(dfs.CodeOf(err), "the old secret has ended, but there is no new one yet; renew %s again: %w", id, err)
	}
	return pair, nil
}

func removeKey(c *request) (any, error) { return c.admin.RemoveKey(c.ctx, c.query.Get("id"), false) }

func disableKey(c *request) (any, error) { return c.admin.DisableKey(c.ctx, c.query.Get("id"), false) }

func enableKey(c *request) (any, error) { return c.admin.EnableKey(c.ctx, c.query.Get("id")) }

func grant(c *request) (any, error) {
	if err := c.checkFullPaths(); err != nil {
		return nil, err
	}
	return c.admin.Grant(c.ctx, c.query.Get("id"), c.query["grant"]...)
}

func revoke(c *request) (any, error) {
	return c.admin.Revoke(c.ctx, c.query.Get("id"), false, c.query["grant"]...)
}

// revealKey returns the text of a key and its S3 secret. It refuses a key with an expiring pair.
func revealKey(c *request) (any, error) {
	id := c.query.Get("id")
	pairs, err := c.expiringPairs()
	if err != nil {
		return nil, err
	}
	if _, expires := pairs[id]; expires {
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
	return pageOf(slices.DeleteFunc(all, isExpiringPair), c.query.Get("after"), func(c admin.Credential) string { return c.ID })
}

func removeCredential(c *request) (any, error) {
	return c.admin.RemoveCredential(c.ctx, c.query.Get("id"))
}
