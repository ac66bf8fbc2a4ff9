package download

import (
	"cmp"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/dfs-go/dfs-go/internal/clientcore/datanodes"
	"github.com/dfs-go/dfs-go/internal/clientcore/namenodes"
)

// Config is what a Downloader works with.
type Config struct {
	Names       *namenodes.Caller
	Data        *datanodes.Caller
	Buffers     *datanodes.BufferPool
	Log         hclog.Logger
	Notice      func(message string) // is told once in a download that a chunk is waited for
	Parallelism int                  // chunks in flight in each download
	Timeout     time.Duration        // how long a chunk that no DataNode can serve is waited for
	CacheSize   int64                // bytes; 0 for no cache
	HedgeAfter  time.Duration        // 0 for the default, negative for never
}

// Downloader is what the downloads of one client share. It is safe for concurrent use; its
// fields must not be changed once it is used.
type Downloader struct {
	Config

	downloads atomic.Int32 // how many Streams are fetching ahead
	cache     *blockCache
	hedging   *hedging
}

// New makes a Downloader.
func New(config Config) *Downloader {
	return &Downloader{
		Config:  config,
		cache:   newBlockCache(config.CacheSize),
		hedging: newHedging(cmp.Or(config.HedgeAfter, defaultHedgeAfter), config.Data.Local),
	}
}
