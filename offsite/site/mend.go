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

// rangesPerCommit is how many ranges Rewrite commits at a time. It must stay below the 4,000 or so changes at which a
// shared client.Draft commits by itself, because that commit would not check the file's version.
const rangesPerCommit = 2048

// ID is part of offsite.Cluster.
func (d *Destination) ID() string { return d.Client.ClusterID() }

// Losses is part of offsite.Cluster. It returns one page of the leader's list of lost chunks.
func (d *Destination) Losses(ctx context.Context, cursor string) (losses offsite.Losses, err error) {
	query := url.Values{protocol.QueryCursor: {cursor}}
	err = call(ctx, d.Client, protocol.ListLost, leader.Request{Query: query, Out: &losses.LostReply})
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
		if !hasPossibleSizes(c) {
			return dfs.Errorf(dfs.Internal, "the leader describes the lost chunk %s with sizes that are not possible", c.ID)
		}
	}
	return nil
}

// hasPossibleSizes tells whether a chunk has a valid length, and each extent that uses the chunk lies within it.
func hasPossibleSizes(c protocol.LostChunk) bool {
	length := int64(c.Content.Length)
	for _, use := range c.Uses {
		extent := use.Extent
		withinChunk := extent.Skip >= 0 && extent.Length > 0 && extent.Length <= length-extent.Skip
		if extent.Offset < 0 || !withinChunk {
			return false
		}
	}
	return length > 0 && length <= dfs.MaxChunkSize
}

// MendChunk is part of offsite.Cluster. It stores a lost chunk again under its old ID.
func (d *Destination) MendChunk(ctx context.Context, id dfs.ChunkID, stored []byte) error {
	chunk := protocol.ChunkInfo{ID: id, Size: int64(len(stored)), CRC32C: dfs.ChecksumOf(stored)}
	return clientcore.Of(d.Client).MendChunk(ctx, chunk, stored)
}

// Rewrite is part of offsite.Cluster. It writes content, the archived bytes of lost ranges, into the file at name.
// Those bytes belong to the given version of the file and must never overwrite newer data, so Rewrite fails with
// dfs.Conflict if somebody else writes to the file before the last commit.
func (d *Destination) Rewrite(ctx context.Context, name string, version uint64, content offsite.Content) error {
	ctx = client.WithoutLinks(ctx)
	conflict := dfs.Errorf(dfs.Conflict, "%s was written to meanwhile", name)
	entry, err := d.Client.Lstat(ctx, name)
	if err != nil {
		return err
	}
	if entry.Version != version {
		return conflict
	}
	attributes, err := client.NewAttributes(contentAttributes(entry))
	if err != nil {
		return err
	}
	// EditShared is used because its draft commits only the written ranges. A draft from Edit may store the file
	// anew as whole chunks, and read other bytes of the damaged file to do so. Other writers are still not tolerated:
	// Commit, unlike Merge, fails unless the file has the version that the draft knows.
	draft, err := d.Client.EditShared(ctx, entry, nil, sequentialScratch())
	if err != nil {
		return err
	}
	defer draft.Close()
	written := 0 // ranges
	for byteRange, err := range content {
		if err != nil {
			return err
		}
		if _, err := draft.WriteAt(byteRange.Data, byteRange.At); err != nil {
			return err
		}
		written++
		if written%rangesPerCommit != 0 {
			continue
		}
		if err := draft.Commit(attributes); err != nil {
			return err
		}
		// Another writer may commit just after this commit, before the leader has built its response. The shared
		// draft then adopts that writer's version from the response, so the next Commit would pass its version
		// check and put old bytes over the new ones. Foreign tells that the draft has adopted such a version.
		if draft.Foreign() {
			return conflict
		}
	}
	// The last commit needs no Foreign check. Its own version check catches any earlier write, and a later write is
	// safe because no further commit follows that could overwrite it.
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
