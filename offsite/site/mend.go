package site

import (
	"context"
	"maps"
	"net/url"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/internal/clientcore"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/internal/rpc/leader"
	"github.com/dfs-go/dfs-go/offsite"
)

// This file is the cluster's side of repairing lost chunks from an archive: it lists the losses, stores a chunk
// again under its old ID, or rewrites the damaged ranges of a file.

// rangesPerCommit is below the number of changes at which a client.Draft commits by itself, without a condition.
const rangesPerCommit = 2048

// ID is part of offsite.Cluster.
func (d *Destination) ID() string { return d.Client.ClusterID() }

// Losses is part of offsite.Cluster.
func (d *Destination) Losses(ctx context.Context, cursor string) (losses offsite.Losses, err error) {
	err = call(ctx, d.Client, protocol.ListLost, leader.Request{Query: url.Values{protocol.QueryCursor: {cursor}}, Out: &losses.LostReply})
	switch code := dfs.CodeOf(err); {
	case code == dfs.Forbidden:
		return losses, offsite.CannotMend{Err: dfs.Errorf(code, "only an admin can repair lost chunks: %w", err)}
	case err != nil:
		return losses, err
	case len(losses.Chunks) == 0:
		return offsite.Losses{}, nil
	}
	if err := checkLost(losses.Chunks); err != nil {
		return losses, err
	}
	losses.Top, err = d.Client.RealPath(ctx, d.Path)
	return losses, err
}

// checkLost refuses impossible sizes in the leader's response, because memory is allocated by these sizes.
func checkLost(chunks []protocol.LostChunk) error {
	for _, c := range chunks {
		length := int64(c.Content.Length)
		possible := length > 0 && length <= dfs.MaxChunkSize
		for _, use := range c.Uses {
			x := use.Extent
			possible = possible && x.Offset >= 0 && x.Skip >= 0 && x.Length > 0 && x.Length <= length-x.Skip
		}
		if !possible {
			return dfs.Errorf(dfs.Internal, "the leader describes the lost chunk %s with sizes that are not possible", c.ID)
		}
	}
	return nil
}

// MendChunk is part of offsite.Cluster.
func (d *Destination) MendChunk(ctx context.Context, id dfs.ChunkID, stored []byte) error {
	chunk := protocol.ChunkInfo{ID: id, Size: int64(len(stored)), CRC32C: dfs.ChecksumOf(stored)}
	return clientcore.Of(d.Client).MendChunk(ctx, chunk, stored)
}

// Rewrite is part of offsite.Cluster. It writes content over ranges of the file name, which must still have version.
func (d *Destination) Rewrite(ctx context.Context, name string, version uint64, content offsite.Content) error {
	ctx = client.WithoutLinks(ctx)
	changed := dfs.Errorf(dfs.Conflict, "%s was written to meanwhile", name)
	entry, err := d.Client.Lstat(ctx, name)
	if err != nil {
		return err
	}
	if entry.Version != version {
		return changed
	}
	attributes, err := client.NewAttributes(contentAttributes(entry))
	if err != nil {
		return err
	}
	draft, err := d.Client.EditShared(ctx, entry, nil, client.NewScratch("", 0, 1)) // sequential: needs no disk
	if err != nil {
		return err
	}
	defer draft.Close()
	pieces := 0
	for byteRange, err := range content {
		if err != nil {
			return err
		}
		if _, err := draft.WriteAt(byteRange.Data, byteRange.At); err != nil {
			return err
		}
		if pieces++; pieces%rangesPerCommit > 0 {
			continue
		}
		if err := draft.Commit(attributes); err != nil {
			return err
		}
		if draft.Foreign() { // another writer has committed meanwhile
			return changed
		}
	}
	return draft.Commit(attributes)
}

// contentAttributes returns the attributes that a rewrite must set again, so that the file keeps its modification
// time, its ETag, and the other attributes that are bound to its content.
func contentAttributes(file client.Entry) map[string]string {
	stored := packed(file.Attributes)
	all := maps.Collect(stored.All())
	maps.DeleteFunc(all, func(name, _ string) bool { return !dfs.BoundToContent(name) })
	all[dfs.AttrMTime] = dfs.FormatTime(file.MTime)
	all[dfs.AttrETag] = stored.ETag(file.Version)
	return all
}
