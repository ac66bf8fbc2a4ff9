package edge

import (
	"net/http"
	"runtime"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

// yieldEvery makes every fourth request yield the processor. A connection that pipelines its requests never blocks,
// so Go would let it run for 10 ms at a time. Some dozens of such connections would delay Raft's heartbeats until the
// leader steps down.
const yieldEvery = 4

// Harden protects a server in three ways: every response tells browsers not to run, frame or cache it; connections
// take turns on the processor; and the memory of an HTTP/2 connection is bounded.
func Harden(server *http.Server) {
	next := server.Handler
	// All responses share these slices, which saves allocations.
	noSniff := []string{"nosniff"}
	allowNothing := []string{"default-src 'none'; frame-ancestors 'none'"}
	noStore := []string{"no-store"}
	var requests atomic.Uint32
	server.Handler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if requests.Add(1)%yieldEvery == 0 {
			runtime.Gosched()
		}
		h := w.Header()
		h["X-Content-Type-Options"] = noSniff
		h["Content-Security-Policy"] = allowNothing
		h["Cache-Control"] = noStore
		next.ServeHTTP(w, r)
	})
	server.HTTP2 = &http.HTTP2Config{
		MaxConcurrentStreams: 16, MaxReadFrameSize: 16 << 10, WriteByteTimeout: 10 * time.Second,
		MaxReceiveBufferPerConnection: 64 << 10, MaxReceiveBufferPerStream: 64 << 10,
	}
}

// LogMode logs which callers a daemon serves in this mode.
func LogMode(logger hclog.Logger, mode dfs.Mode) {
	switch mode {
	case dfs.ModeLocal:
		logger.Info("there is no -secret-file, so only this machine is served")
	case dfs.ModeOpen:
		logger.Warn("this daemon is OPEN: whoever reaches it may read, change and delete everything; docs/security.md says how to secure it")
	case dfs.ModeMixed:
		logger.Warn("this daemon is OPEN until 'dfs admin secure require': it also serves clients without credentials")
	case dfs.ModeSecured:
		logger.Info("only clients with credentials are served")
	}
}
