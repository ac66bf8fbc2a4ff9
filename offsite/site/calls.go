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

// refused tells whether the cluster has answered that one item cannot be read.
func refused(err error) bool {
	return slices.Contains([]dfs.Code{dfs.Forbidden, dfs.NotFound, dfs.NoSuchBucket, dfs.Invalid, dfs.TooLarge, dfs.Conflict}, dfs.CodeOf(err))
}

// packed converts attributes, which are valid and come in order.
func packed(attributes client.Attributes) dfs.Attributes {
	var all []byte
	for name, value := range attributes.All() {
		all = append(append(append(append(all, name...), 0), value...), 0)
	}
	return dfs.Attributes(all)
}
