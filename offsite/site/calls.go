package site

import (
	"context"
	"slices"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/internal/clientcore"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/internal/rpc/leader"
)

// call makes a request that only off-site copies need, and that package client therefore lacks.
func call(ctx context.Context, c *client.Client, route protocol.Route, request leader.Request) error {
	s := clientcore.Of(c)
	return s.Result(s.Call(ctx, route, request))
}

// refused tells whether the cluster has rejected one request for a reason of its own, such as a missing right or
// item. Unlike after an outage, other requests may still succeed.
func refused(err error) bool {
	return slices.Contains([]dfs.Code{dfs.Forbidden, dfs.NotFound, dfs.NoSuchBucket, dfs.Invalid, dfs.TooLarge, dfs.Conflict}, dfs.CodeOf(err))
}

// packed converts attributes to their stored form: each name and each value, followed by a NUL. The client's
// attributes are valid and sorted already.
func packed(attributes client.Attributes) dfs.Attributes {
	var all []byte
	for name, value := range attributes.All() {
		all = append(append(all, name...), 0)
		all = append(append(all, value...), 0)
	}
	return dfs.Attributes(all)
}
