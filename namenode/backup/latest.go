package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

// Latest returns the name of the newest good backup on a shelf, of whichever NameNode. Errors:
// dfs.NotFound, dfs.Conflict when there are backups of several clusters, and those of the shelf.
func Latest(ctx context.Context, shelf Shelf) (string, error) {
	name, _, err := LatestAndDamaged(ctx, shelf)
	return name, err
}

// LatestAndDamaged is Latest, and also returns the names of the damaged backups that may be newer.
func LatestAndDamaged(ctx context.Context, shelf Shelf) (latest string, damaged []string, _ error) {
	names, err := shelf.List(ctx, namePrefix)
	if err != nil {
		return "", nil, err
	}
	var kept []keptBackup
	var cluster dfs.ClusterID
	unread := make(map[string]error) // the encrypted backups that may be good, but cannot be read here
	for _, name := range slices.DeleteFunc(names, func(name string) bool { return !IsName(name) }) {
		header, err := headerOf(ctx, shelf, name)
		unreachable := errors.Is(err, ErrUnreachable)
		tooNewOrNoKey := dfs.CodeOf(err) == dfs.Invalid
		switch {
		case tooNewOrNoKey && !unreachable && strings.HasSuffix(name, EncryptedSuffix):
			unread[name] = err
			continue
		case tooNewOrNoKey || unreachable:
			return "", nil, fmt.Errorf("%s may be the newest backup; name the one that you mean: %w", name, err)
		}
		// After any other error the backup is damaged. It is listed with a zero header, and sorts as the oldest.
		cluster = cmp.Or(cluster, header.ClusterID)
		if header.ClusterID != "" && header.ClusterID != cluster {
			return "", nil, dfs.Errorf(dfs.Conflict, "there are backups of the clusters %s and %s; name the one that you mean", cluster, header.ClusterID)
		}
		kept = append(kept, keptBackup{name: name, generation: header.Generation, index: header.Index, created: header.Created})
	}
	sortBackups(kept)
	newest, err := newestGood(ctx, shelf, kept)
	if err != nil {
		return "", nil, err
	}
	// An encrypted backup that cannot be read may be skipped only if its name proves that it is no newer than the
	// chosen one.
	for _, name := range names {
		switch fault := unread[name]; {
		case fault == nil:
		case newest == nil:
			return "", nil, fault
		case !isNoNewer(name, cluster, newest):
			return "", nil, fmt.Errorf("%w; it may be the newest backup; to do without it, name the file %s, the newest that can be read", fault, newest.name)
		}
	}
	if newest == nil {
		return "", nil, dfs.Errorf(dfs.NotFound, "there is no good backup, and %d that are damaged", len(kept))
	}
	chosen := slices.Index(kept, *newest)
	for i, k := range kept {
		ageUnknown := i < chosen && k.created.IsZero() // it has no readable header
		if i > chosen || ageUnknown {
			damaged = append(damaged, k.name)
		}
	}
	return newest.name, damaged, nil
}
