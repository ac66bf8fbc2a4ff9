package daemon

import (
	"context"
	"errors"
	"fmt"
	"slices"
)

// roles runs several daemons in one process. They are started one after the other, each when
// those that it needs are running, and stopped in the reverse order.
type roles struct {
	running []daemon
}

// start opens a daemon and adds it. On an error the others keep running.
func (r *roles) start(ctx context.Context, name string, d daemon) error {
	if err := d.Open(ctx); err != nil {
		return fmt.Errorf("start %s: %w", name, err)
	}
	r.running = append(r.running, d)
	return nil
}

// stop closes all daemons. Each has stopTimeout, also when ctx has ended.
func (r *roles) stop(ctx context.Context) (err error) {
	for _, d := range slices.Backward(r.running) {
		closing, cancel := context.WithTimeout(context.WithoutCancel(ctx), stopTimeout)
		err = errors.Join(err, d.Close(closing))
		cancel()
	}
	r.running = nil
	return err
}
