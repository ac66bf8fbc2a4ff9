package server

import (
	"cmp"
	"context"
	"errors"
	"io/fs"

	"github.com/dfs-go/dfs-go/server/daemon"
	"github.com/dfs-go/dfs-go/server/roles"
	"github.com/dfs-go/dfs-go/server/serverdir"
)

// Run runs a server until ctx ends. The flags must have passed Check.
func Run(ctx context.Context, c *daemon.Console, flags *Config) (err error) {
	const hasSecrets = true
	if err := cmp.Or(daemon.KeepPrivate(ctx, hasSecrets), c.OpenLogs()); err != nil {
		return err
	}
	if err := flags.refuseMinIOData(); err != nil {
		return err
	}
	keyring, err := unlockServerDir(flags.dir, flags.masterKey)
	if err != nil {
		return err
	}
	inspected := serverdir.Inspect(roles.Resolve(flags.dir))
	if flags, err = withNextStart(flags, inspected); err != nil {
		return explainStored(err, inspected)
	}
	if flags.stored != nil {
		defer func() { err = explainStored(err, inspected) }()
	}
	create := flags.hasEntryFlag()
	dir, err := serverdir.Open(flags.dir, create)
	if errors.Is(err, fs.ErrNotExist) && !create {
		return flags.notAServer()
	} else if err != nil {
		return err
	}
	defer dir.Close() // it was only locked
	dir.Keyring = keyring
	logger := c.Logger("server", flags.logLevel, flags.logFormat)
	if flags.stored != nil {
		logger.Info("this start has flags from 'dfs server next-start'", "flags", withoutToken(flags.stored))
	}
	if len(flags.overridden) > 0 {
		logger.Warn("these flags of the command line apply again at the next start; remove them there", "flags", flags.overridden)
	}
	s := &server{console: c, flags: flags, dir: dir, logger: logger, next: storedFlags{dir, flags.stored}, done: make(chan struct{})}
	stopSignals := daemon.HeedSignals(ctx, logger, s.reload, keyring)
	defer stopSignals()
	if s.record, s.plan, err = setUp(ctx, c, flags, dir, logger); err != nil {
		return err
	}
	daemon.LimitMemory(ctx, s.plan.nameNode.Memory)
	return daemon.Serve(ctx, s, logger)
}
