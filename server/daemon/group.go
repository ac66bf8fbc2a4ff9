package daemon

import (
	"context"
	"errors"
	"fmt"
	"slices"
)

// Group runs several daemons in one process. They are started one after the other, each when
// those that it needs are running, and stopped in the reverse order.
type Group struct {
	running []Daemon
}

// Start opens a daemon and adds it. On an error the others keep running.
func (g *Group) Start(ctx context.Context, name string, d Daemon) error {
	if err := d.Open(ctx); err != nil {
		return fmt.Errorf("start %s: %w", name, err)
	}
	g.running = append(g.running, d)
	return nil
}

// Stop closes all daemons. Each has StopTimeout, also when ctx has ended.
func (g *Group) Stop(ctx context.Context) (err error) {
	for _, d := range slices.Backward(g.running) {
		closing, cancel := context.WithTimeout(context.WithoutCancel(ctx), StopTimeout)
		err = errors.Join(err, d.Close(closing))
		cancel()
	}
	g.running = nil
	return err
}
