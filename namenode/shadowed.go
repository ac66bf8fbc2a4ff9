package namenode

import (
	"time"

	"github.com/dfs-go/dfs-go/namenode/internal/duties"
)

// Config has seven settings twice: as fields of its own, which programs written for 0.1.0 name
// in literals, and in the embedded duties.Config. This file keeps the two equal.

// SetDefaults is that of duties.Config, for the settings of both.
func (c *Config) SetDefaults() {
	c.mergeShadowed()
	c.Config.SetDefaults()
	c.merged = c.Config
	c.HeartbeatInterval, c.SuspectAfter, c.DownAfter = c.merged.HeartbeatInterval, c.merged.SuspectAfter, c.merged.DownAfter
	c.UploadExpiry, c.ReclaimGrace, c.TrimDelay = c.merged.UploadExpiry, c.merged.ReclaimGrace, c.merged.TrimDelay
	c.NoBalance = c.merged.NoBalance
}

// Faults is that of duties.Config, for the settings of both.
func (c *Config) Faults() []error { return c.effective().Faults() }

// UploadLife is that of duties.Config, for the settings of both.
func (c *Config) UploadLife(stored bool) time.Duration { return c.effective().UploadLife(stored) }

func (c *Config) effective() *duties.Config {
	both := *c
	both.mergeShadowed()
	return &both.Config
}

// mergeShadowed copies into the embedded Config each outer field that was set since the
// last SetDefaults.
func (c *Config) mergeShadowed() {
	override(&c.Config.HeartbeatInterval, c.HeartbeatInterval, c.merged.HeartbeatInterval)
	override(&c.Config.SuspectAfter, c.SuspectAfter, c.merged.SuspectAfter)
	override(&c.Config.DownAfter, c.DownAfter, c.merged.DownAfter)
	override(&c.Config.UploadExpiry, c.UploadExpiry, c.merged.UploadExpiry)
	override(&c.Config.ReclaimGrace, c.ReclaimGrace, c.merged.ReclaimGrace)
	override(&c.Config.TrimDelay, c.TrimDelay, c.merged.TrimDelay)
	override(&c.Config.NoBalance, c.NoBalance, c.merged.NoBalance)
}

func override[T comparable](inner *T, outer, before T) {
	if outer != before {
		*inner = outer
	}
}
