package dashboard

import (
	"github.com/dfs-go/dfs-go/client/admin"
)

func listKeys(c *call) (any, error) {
	keys, err := c.admin.Keys(c.ctx)
	if err != nil {
		return nil, err
	}
	after := c.query.Get("after")
	rest := func(yield func(admin.Key, error) bool) {
		for _, key := range keys {
			if key.ID > after && !yield(key, nil) {
				return
			}
		}
	}
	return collect(rest, pageSize, func(k admin.Key) string { return k.ID }, func(k admin.Key) (admin.Key, bool) { return k, true })
}

func addKey(c *call) (any, error) {
	return c.admin.AddKey(c.ctx, admin.Key{ID: c.query.Get("id"), Grants: c.query["grant"], Root: c.query.Get("root")})
}

func renewKey(c *call) (any, error) { return c.admin.RenewKey(c.ctx, c.query.Get("id"), false) }

func removeKey(c *call) (any, error) { return c.admin.RemoveKey(c.ctx, c.query.Get("id"), false) }

func grant(c *call) (any, error) { return c.admin.Grant(c.ctx, c.query.Get("id"), c.query["grant"]...) }

func revoke(c *call) (any, error) {
	return c.admin.Revoke(c.ctx, c.query.Get("id"), false, c.query["grant"]...)
}
