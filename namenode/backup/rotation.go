package backup

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/dfs-go/dfs-go/internal/auth/agekey"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// After a rotation of the master key, a Scheduler encrypts its backups to the new key, so that the
// previous one can be deleted. It rewrites one backup in each round, the newest first, so new
// backups are not held up.

// PreviousKey returns the fingerprint of a previous master key that a kept backup may still need,
// or "" if none does.
func (k *Scheduler) PreviousKey() string {
	if k.Key == nil {
		return ""
	}
	fingerprints := k.Key().Fingerprints // the current key comes first
	done, _ := k.rotatedTo.Load().(string)
	switch {
	case done == fingerprints[0] || len(fingerprints) == 1: // all backups are rotated, or there is no previous key
		return ""
	case slices.Contains(fingerprints, done): // the key of the last complete rotation
		return done
	}
	return fingerprints[len(fingerprints)-1] // no backup was checked since the start: assume the last key
}

// watchKey wakes Run when the current master key changes, until ctx ends.
func (k *Scheduler) watchKey(ctx context.Context) {
	last := k.Key().Fingerprints[0]
	for dfs.Sleep(ctx, pollInterval) == nil {
		if current := k.Key().Fingerprints[0]; current != last {
			last = current
			k.wake()
		}
	}
}

// rotateOne finds the newest backup that needs a previous master key, and encrypts it to the current key, which is
// the first in the key file. It leaves alone what no restore could use: a backup that is damaged, or whose key is
// gone.
func (k *Scheduler) rotateOne(ctx context.Context) error {
	if k.Key == nil {
		return nil
	}
	key := k.Key()
	if done, _ := k.rotatedTo.Load().(string); done == key.Fingerprints[0] {
		return nil
	}
	kept, err := k.listOwn(ctx)
	if err != nil {
		return err
	}
	// k.Shelf decrypts with every key. A shelf that has only the current key shows which backups need another.
	currentKey := &agekey.Key{Identities: key.Identities[:1]}
	withCurrentKey := WithKey(k.Shelf.(encryptedShelf).Shelf, func() *agekey.Key { return currentKey })
	for _, b := range slices.Backward(kept) {
		if !strings.HasSuffix(b.name, EncryptedSuffix) {
			continue
		}
		if _, err := headerOf(ctx, withCurrentKey, b.name); err == nil {
			continue
		}
		err := Look(ctx, k.Shelf, b.name, verify)
		if err != nil && !errors.Is(err, ErrUnreachable) { // damaged, or its key is gone
			if newest := k.newest.Load(); newest != nil && newest.name == b.name {
				k.newest.Store(nil) // the next round looks for another, or writes one
				k.wake()
			}
			continue
		}
		if err == nil {
			err = k.rewrite(ctx, b.name)
		}
		if err != nil {
			return fmt.Errorf("%s cannot be encrypted to the new master key: %w", b.name, err)
		}
		k.wake() // the next round rewrites the next one
		return nil
	}
	k.rotatedTo.Store(key.Fingerprints[0])
	return nil
}

// rewrite copies a backup onto itself through the shelf, which encrypts it to the current key.
func (k *Scheduler) rewrite(ctx context.Context, name string) error {
	return Look(ctx, k.Shelf, name, func(content io.Reader) error {
		write := func(w io.Writer) error {
			_, err := io.Copy(w, content)
			return err
		}
		return k.Shelf.Put(ctx, name, write, verify)
	})
}
