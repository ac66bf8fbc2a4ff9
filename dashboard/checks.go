package dashboard

import (
	"cmp"
	"path"
	"sync"

	"golang.org/x/sync/errgroup"

	"github.com/dfs-go/dfs-go/client"
)

const (
	anyName    = "any" // stands for a name that the viewer has yet to choose
	rowsAtOnce = 16
)

// checks asks the cluster what the viewer may do, so that the page offers only those actions. A handler gives the
// result of each check to pass, and finally returns the error from failure. It is safe for concurrent use.
type checks struct {
	*client.Preflight

	mu     sync.Mutex
	failed error
}

func (c *request) checks() *checks { return &checks{Preflight: c.client.Preflight(c.ctx)} }

// pass tells whether the check that returned err allows the action. If err is not a rejection but, say, a timeout,
// pass saves it for the method failure: an outage must not look like a lack of rights.
func (k *checks) pass(err error) bool {
	if err == nil {
		return true
	}
	switch client.CodeOf(err) {
	case client.ErrForbidden, client.ErrRetained, client.ErrInvalid, client.ErrNotDirectory,
		client.ErrNotFound, client.ErrNoSuchBucket, client.ErrNoSuchKey, client.ErrNoSuchVersion:
		return false
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	k.failed = cmp.Or(k.failed, err)
	return false
}

// owns tells whether the viewer has the grant "own" on dir or on an ancestor. Limit, the check for setting a
// quota, needs that grant above its path, so owns asks about a child of dir.
func (k *checks) owns(dir string) bool { return k.pass(k.Limit(path.Join(dir, anyName))) }

// failure returns the first error given to pass that was not a rejection, or nil.
func (k *checks) failure() error {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.failed
}

// eachRow calls complete for every row, and returns the first error. It runs rowsAtOnce calls concurrently, so that
// the client can batch their requests.
func eachRow[T any](rows []T, complete func(*T) error) error {
	var group errgroup.Group
	group.SetLimit(rowsAtOnce)
	for i := range rows {
		group.Go(func() error { return complete(&rows[i]) })
	}
	return group.Wait()
}
