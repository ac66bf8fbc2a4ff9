package admin

import (
	"context"
	"io"
	"net/url"
	"strconv"
	"time"

	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/internal/rpc/leader"
)

// backupTimeout is how long a NameNode may take to send the first byte of a backup, including the wait behind other
// backups, and then each further part.
const backupTimeout = 90 * time.Second

// Backup calls read with a stream of a backup of the namespace. If the parameter from is "", the backup comes from the
// leader and contains everything that was acknowledged before; the request is retried as long as read has not been
// called. Otherwise from is the base URL of the NameNode to ask, which may be a little behind, and there is no retry.
func (c *Client) Backup(ctx context.Context, from string, read func(io.Reader) error) error {
	return c.backup(ctx, from, url.Values{}, read)
}

// BackupCompressed is Backup in a format of about a fifth of the size.
func (c *Client) BackupCompressed(ctx context.Context, from string, read func(io.Reader) error) error {
	return c.backup(ctx, from, url.Values{protocol.QueryCompressed: {strconv.FormatBool(true)}}, read)
}

func (c *Client) backup(ctx context.Context, from string, query url.Values, read func(io.Reader) error) error {
	if from != "" {
		return c.backupFrom(ctx, from, leader.Request{Setting: "--from", Query: query, Read: read})
	}
	query.Set(protocol.QueryLeader, strconv.FormatBool(true))
	deadline := time.Now().Add(c.session.Timeout)
	for {
		begun := false
		err := c.backupOfLeader(ctx, query, func(r io.Reader) error {
			begun = true
			return read(r)
		})
		code := dfs.CodeOf(err)
		noLeader := code == dfs.NotLeader || code == dfs.Unavailable
		if !noLeader || begun || time.Now().After(deadline) {
			return err // nil after a success
		}
		select {
		case <-ctx.Done():
			return err
		case <-time.After(leaderPause):
		}
	}
}

const leaderPause = 200 * time.Millisecond // before the leader is looked for again

func (c *Client) backupOfLeader(ctx context.Context, query url.Values, read func(io.Reader) error) error {
	group, err := c.Leader(ctx)
	if err != nil {
		return err
	}
	if group.Leader == nil || group.Leader.URL == "" {
		return c.session.Result(dfs.Errorf(dfs.Unavailable, "no NameNode is the leader; use --from URL to back up a follower"))
	}
	return c.backupFrom(ctx, group.Leader.URL, leader.Request{Query: query, Read: read})
}

func (c *Client) backupFrom(ctx context.Context, baseURL string, request leader.Request) error {
	request.TryTimeout = backupTimeout
	return c.session.Result(c.session.NameNodes.DoAt(ctx, baseURL, protocol.BackupCluster, request))
}
