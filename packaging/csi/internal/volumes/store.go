package volumes

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"iter"
	"path"
	"regexp"
	"strings"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/dfs-go/dfs-go/client"
)

// Cluster is the part of client.Client that a Store uses.
type Cluster interface {
	Lstat(ctx context.Context, name string) (client.Entry, error)
	List(ctx context.Context, name string) iter.Seq2[client.Entry, error]
	Usage(ctx context.Context, name string) (client.Usage, error)
	Lock(ctx context.Context, name string, options client.LockOptions) (client.Lease, error)
	Hold(ctx context.Context, lease client.Lease, work func(context.Context) error) error
	MkdirWith(ctx context.Context, name string, options client.MkdirOptions) error
	SetAttributes(ctx context.Context, name string, change client.AttributeChange) error
	SetPolicy(ctx context.Context, dir string, change client.PolicyChange) (client.Policy, error)
	SetQuota(ctx context.Context, dir string, quota client.Quota) error
	CopyAll(ctx context.Context, from, to string, how client.Placing) error
	Delete(ctx context.Context, name string, options client.DeleteOptions) error
	TakeSnapshot(ctx context.Context, dir, name string) error
	DeleteSnapshot(ctx context.Context, dir, name string) error
}

// Store is the volumes and snapshots below one directory. It is safe for concurrent use.
type Store struct {
	cluster            Cluster
	volumes, snapshots string // directories
	owner              string // of its locks
}

// New returns the store at root. The owner names this process in the error of anyone who finds one of its locks taken.
func New(cluster Cluster, root, owner string) *Store {
	return &Store{cluster: cluster, volumes: path.Join(root, "volumes"), snapshots: path.Join(root, "snapshots"), owner: owner}
}

const hashPrefix = "sha256-"

// validID tells whether an ID is a plain file name, so that a caller's ID cannot lead to another directory.
var validID = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9._-]{0,127}$`).MatchString

// idOf returns the ID for the name of a volume or snapshot. That is the name itself if it is a valid ID and does not
// look like a hash, and otherwise the hash of the name.
func idOf(name string) string {
	if validID(name) && !strings.HasPrefix(name, hashPrefix) {
		return name
	}
	return fmt.Sprintf("%s%x", hashPrefix, sha256.Sum256([]byte(name)))
}

// locked runs work under the lock of a directory. Changes that carry held fail once the lock is lost.
func (s *Store) locked(ctx context.Context, dir string, work func(ctx context.Context, held client.Condition) error) error {
	lease, err := s.cluster.Lock(ctx, dir, client.LockOptions{Owner: s.owner})
	if errors.Is(err, client.ErrNotFound) { // what a key may not read is hidden from it
		return status.Errorf(codes.PermissionDenied, "the key has no grant on %s; it needs own:%s", dir, path.Dir(s.volumes))
	}
	if err != nil {
		return err
	}
	return s.cluster.Hold(ctx, lease, func(ctx context.Context) error {
		return work(ctx, client.Condition{Tokens: []uint64{lease.Token}})
	})
}

// lookup is Lstat, but returns exists == false in place of ErrNotFound.
func (s *Store) lookup(ctx context.Context, name string) (entry client.Entry, exists bool, err error) {
	entry, err = s.cluster.Lstat(ctx, name)
	if errors.Is(err, client.ErrNotFound) {
		return entry, false, nil
	}
	if err != nil {
		return entry, false, err
	}
	return entry, true, nil
}

// mkdir makes a directory that must not exist, with its attributes in the same step.
func (s *Store) mkdir(ctx context.Context, dir string, values map[string]string, held client.Condition) error {
	attributes, err := client.NewAttributes(values)
	if err != nil {
		return err
	}
	return s.cluster.MkdirWith(ctx, dir, client.MkdirOptions{Attributes: attributes, If: held})
}

// mkdirWithParent creates the directory of a volume or of a snapshot's reservation, and its parent if that is missing.
func (s *Store) mkdirWithParent(ctx context.Context, dir string, values map[string]string, held client.Condition) error {
	err := s.mkdir(ctx, dir, values, held)
	if !errors.Is(err, client.ErrNotFound) {
		return err
	}
	if err := s.cluster.MkdirWith(ctx, path.Dir(dir), client.MkdirOptions{Parents: true}); err != nil {
		return err
	}
	return s.mkdir(ctx, dir, values, held)
}

func (s *Store) setAttribute(ctx context.Context, dir, name, value string, held client.Condition) error {
	attributes, err := client.NewAttributes(map[string]string{name: value})
	if err != nil {
		return err
	}
	return s.cluster.SetAttributes(ctx, dir, client.AttributeChange{Set: attributes, If: held})
}

// decode unmarshals an attribute of a directory into record. It returns false if entry is no directory, or if the
// attribute is missing or invalid.
func decode(entry client.Entry, attribute string, record any) bool {
	text, _ := entry.Attributes.Get(attribute)
	return entry.IsDir() && json.Unmarshal([]byte(text), record) == nil
}

// Page selects a part of a listing, which is in the order of IDs.
type Page struct {
	After string // an ID, which need not exist any more
	Limit int    // 0 means all
}

// list returns a page of items, and whether more follow. It makes the items by calling read for the entries of dir,
// and skips an entry for which read returns nil.
func list[T any](ctx context.Context, cluster Cluster, dir string, page Page, read func(client.Entry) (*T, error)) (items []T, more bool, err error) {
	for entry, err := range cluster.List(ctx, dir) {
		if errors.Is(err, client.ErrNotFound) { // the directory is created with its first entry
			break
		}
		if err != nil {
			return nil, false, err
		}
		if entry.Name <= page.After {
			continue
		}
		item, err := read(entry)
		if err != nil {
			return nil, false, err
		}
		if item == nil {
			continue
		}
		if page.Limit > 0 && len(items) == page.Limit {
			return items, true, nil
		}
		items = append(items, *item)
	}
	return items, false, nil
}
