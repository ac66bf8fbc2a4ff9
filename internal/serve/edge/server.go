package edge

import (
	"net/http"
	"runtime"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

// yieldEvery is after how many requests one lets others go first. A connection that sends requests
// without waiting for the responses never blocks, and Go would give it 10 ms at a time: some dozens
// of those hold up Raft's heartbeats until the leader steps down.
const yieldEvery = 4

// Harden has every response of a server tell browsers not to run, frame or keep it, makes
// connections take turns, and bounds the memory that one connection of HTTP/2 can take.
func Harden(server *http.Server) {
	next := server.Handler
	nosniff, nothing, never := []string{"nosniff"}, []string{"default-src 'none'; frame-ancestors 'none'"}, []string{"no-store"}
	var requests atomic.Uint32
	server.Handler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if requests.Add(1)%yieldEvery == 0 {
			runtime.Gosched()
		}
		h := w.Header()
		h["X-Content-Type-Options"], h["Content-Security-Policy"], h["Cache-Control"] = nosniff, nothing, never
		next.ServeHTTP(w, r)
	})
	server.HTTP2 = &http.HTTP2Config{
		MaxConcurrentStreams: 16, MaxReadFrameSize: 16 << 10, WriteByteTimeout: 10 * time.Second,
		MaxReceiveBufferPerConnection: 64 << 10, MaxReceiveBufferPerStream: 64 << 10,
	}
}

// LogMode says whom a daemon answers.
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
