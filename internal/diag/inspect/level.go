package inspect

import (
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
)

// level is the state of a temporary log level: at the time until, the timer restores the level then.
type level struct {
	mu    sync.Mutex
	timer *time.Timer // nil when the level stays; guarded by mu, like the rest
	then  hclog.Level
	until time.Time
}

// LogLevel says how much the daemon logs: "none" when it has no log.
func (i *Inspector) LogLevel() protocol.LogLevelReply {
	i.level.mu.Lock()
	defer i.level.mu.Unlock()
	return i.logLevel()
}

func (i *Inspector) logLevel() protocol.LogLevelReply {
	reply := protocol.LogLevelReply{Level: i.config.Logger.GetLevel().String()}
	if l := &i.level; l.timer != nil {
		reply.Then, reply.Left = l.then.String(), max(1, time.Until(l.until).Milliseconds())
	}
	return reply
}

// SetLogLevel changes the log level of the daemon. With request.For, the level falls back after that time to the
// last permanent one. Without it, the level holds until the daemon exits. Errors: dfs.Invalid, and dfs.Conflict for
// a daemon without a log.
func (i *Inspector) SetLogLevel(request protocol.LogLevelRequest) (reply protocol.LogLevelReply, err error) {
	logger, l := i.config.Logger, &i.level
	switch err := dfs.CheckLogLevel(request.Level); {
	case err != nil:
		return reply, err
	case request.For < 0 || request.For > dfs.MaxLogLevelTime.Milliseconds():
		return reply, dfs.Errorf(dfs.Invalid, "a log level can be set for %s at most; leave the time out to keep it", dfs.MaxLogLevelTime)
	case logger.GetLevel() == hclog.NoLevel:
		return reply, dfs.Errorf(dfs.Conflict, "%s keeps no log; 'dfs dev' keeps one only with -v", i.config.ID)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.stop() {
		l.then = logger.GetLevel()
	}
	logger.SetLevel(hclog.LevelFromString(request.Level))
	while := time.Duration(request.For) * time.Millisecond
	if while > 0 {
		l.until = time.Now().Add(while)
		l.timer = time.AfterFunc(while, i.fallBack)
	}
	logger.Info("an operator has set the log level", "level", request.Level, "for", while)
	return i.logLevel(), nil
}

// stop cancels the timer, and tells whether there was one. The caller holds mu.
func (l *level) stop() bool {
	if l.timer == nil {
		return false
	}
	l.timer.Stop()
	l.timer = nil
	return true
}

func (i *Inspector) fallBack() {
	l := &i.level
	l.mu.Lock()
	defer l.mu.Unlock()
	if !time.Now().Before(l.until) && l.stop() { // else a later change came while this waited for mu
		i.config.Logger.SetLevel(l.then)
		i.config.Logger.Info("the log level has fallen back", "level", l.then.String())
	}
}

// Close keeps the log level from falling back later.
func (i *Inspector) Close() {
	i.level.mu.Lock()
	defer i.level.mu.Unlock()
	i.level.stop()
}
