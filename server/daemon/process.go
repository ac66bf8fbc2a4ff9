package daemon

import (
	"context"
	"fmt"
	"os"
	"os/signal"
	"sync"
	"syscall"

	"github.com/hashicorp/go-hclog"

	"github.com/dfs-go/dfs-go/internal/admission"
	"github.com/dfs-go/dfs-go/internal/localfs/encryption"
	"github.com/dfs-go/dfs-go/server/machine"
)

// ownsProcess tells whether a daemon may change what belongs to the process: signals, the umask and the memory
// limit. In tests, a daemon on a simulated machine shares the process with others, and may not.
func ownsProcess(ctx context.Context) bool { return machine.FromContext(ctx) == nil }

// LimitMemory tells the garbage collector how much memory the process may take.
func LimitMemory(ctx context.Context, memory admission.Memory) {
	if ownsProcess(ctx) {
		memory.Enforce()
	}
}

// HeedSignals handles SIGHUP and SIGPIPE, which must not end a daemon, until stop is called. SIGHUP calls reload,
// and reloads the master key of keyring. Both may be nil. If there is nothing to reload, a SIGHUP that is ignored
// already, as under nohup, stays ignored. Until stop, a keyring with a master key also watches its directories.
func HeedSignals(ctx context.Context, logger hclog.Logger, reload func() error, keyring *encryption.Keyring) (stop func()) {
	if !ownsProcess(ctx) {
		return func() {}
	}
	hasMasterKey := keyring != nil && keyring.Master() != nil
	canReload := reload != nil || hasMasterKey
	signals := make(chan os.Signal, 1)
	signal.Notify(signals, syscall.SIGPIPE)
	if canReload || !signal.Ignored(syscall.SIGHUP) {
		signal.Notify(signals, syscall.SIGHUP)
	}
	ctx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	var heeding sync.WaitGroup
	if hasMasterKey {
		heeding.Go(func() { keyring.Watch(ctx, logger) })
	}
	heeding.Go(func() {
		for {
			select {
			case s := <-signals:
				if s != syscall.SIGHUP { // SIGPIPE is only swallowed
					continue
				}
				if hasMasterKey {
					reloadMasterKey(logger, keyring)
				}
				if reload != nil {
					reloadSecrets(logger, reload)
				}
				if !canReload {
					logger.Warn("SIGHUP changes nothing: no file is reopened and no setting is reloaded; SIGTERM stops this process")
				}
			case <-ctx.Done():
				return
			}
		}
	})
	return func() {
		signal.Stop(signals)
		cancel()
		heeding.Wait()
	}
}

func reloadSecrets(logger hclog.Logger, reload func() error) {
	if err := reload(); err != nil {
		logger.Error("the secret file could not be reloaded; the previous secrets stay in use", "error", err)
	} else {
		logger.Info("the secret file was reloaded")
	}
}

func reloadMasterKey(logger hclog.Logger, keyring *encryption.Keyring) {
	if err := keyring.Reload(); err != nil {
		logger.Error("the reload of the master key is not complete; keep the previous key", "error", err)
	} else {
		logger.Info("the master key was reloaded", "key", keyring.Master().Fingerprints[0])
	}
}

// KeepPrivate protects the secrets of a daemon, if it has any. It turns core files off, and sets a umask that keeps
// other users out of the files that libraries create.
func KeepPrivate(ctx context.Context, hasSecrets bool) error {
	if !hasSecrets || !ownsProcess(ctx) {
		return nil
	}
	syscall.Umask(0o077)
	if err := syscall.Setrlimit(syscall.RLIMIT_CORE, new(syscall.Rlimit)); err != nil {
		return fmt.Errorf("core files, which would hold the secret, cannot be turned off: %w", err)
	}
	return nil
}
