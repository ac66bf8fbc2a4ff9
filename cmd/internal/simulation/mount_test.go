package simulation

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/hanwen/go-fuse/v2/fuse"
	"github.com/hashicorp/go-hclog"

	"github.com/dfs-go/dfs-go/internal/testhook"
	"github.com/dfs-go/dfs-go/mount"
	"github.com/dfs-go/dfs-go/test/testbed/scenario"
)

// Mount runs a mount on a host of its own, with the defaults of 'dfs mount'.
func (b *scenarioBed) Mount(key string, options scenario.MountOptions) (scenario.FileSystem, func()) {
	b.t.Helper()
	b.made++
	host := fmt.Sprint("mount", b.made)
	if options.Uplink > 0 {
		b.Net.Limit(host, options.Uplink/8)
	}
	logger := hclog.New(&hclog.LoggerOptions{Name: "mount", Output: b.log.writer(host)})
	network := &plug{net: b.Net, host: host}
	access := b.ClientConfig()
	access.Credential, access.Network, access.Logger = key, network, logger
	access.LongRunning, access.Timeout, access.Patience = true, defaults.MountTimeout, defaults.MountTimeout/2
	c := b.NewClient(access)
	config := mount.Config{
		Dir: b.t.TempDir(), SpoolDir: b.t.TempDir(), Root: options.Root, AttrTimeout: time.Second, Logger: logger,
		NoDelegations: options.Mode == "--delegations=false", Writeback: options.Mode == "--writeback", Exclusive: options.Mode == "--exclusive",
	}

	mounted, ended := make(chan *kernel), make(chan error, 1)
	ctx, cancel := context.WithCancel(context.Background())
	drive := func(fileSystem any) {
		k := &kernel{calls: fileSystem.(fuse.RawFileSystem), killed: ctx.Done()}
		mounted <- k
		<-ctx.Done()
	}
	var serving sync.WaitGroup
	serving.Go(func() { ended <- mount.Serve(testhook.WithKernel(ctx, drive), c, config, nil) })
	kill := sync.OnceFunc(func() {
		network.pull()
		cancel()
		c.Close()
	})
	b.t.Cleanup(func() {
		kill()
		serving.Wait()
	})
	select {
	case k := <-mounted:
		return k, kill
	case err := <-ended:
		b.t.Fatalf("a mount with %+v and the addresses %v does not start: %v", options, access.NameNodes, err)
		return nil, nil
	}
}
