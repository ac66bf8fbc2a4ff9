package undelete_test

import (
	"context"
	"errors"
	"testing"

	"github.com/dfs-go/dfs-go/client/undelete"
	"github.com/dfs-go/dfs-go/test/testbed/inproc"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

func TestADisplacedFileComesBackIfTheWriteIsInterrupted(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		_, c := inproc.Run(t, 1, 2)
		inproc.Put(t, c, "/dump", []byte("yesterday"))
		ctx, cancel := context.WithCancel(t.Context())
		err := undelete.Displace(ctx, c, "/dump", func() error {
			cancel()
			return ctx.Err()
		})
		if !errors.Is(err, context.Canceled) {
			t.Errorf("it gives %v; want the error of the write", err)
		}
		inproc.Expect(t, c, "/dump", []byte("yesterday"))
	})
}
