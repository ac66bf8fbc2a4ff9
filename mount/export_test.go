package mount

import (
	"math"
	"sync/atomic"
	"time"
)

// SetRound changes how often open files are looked after.
func (c *Config) SetRound(round time.Duration) { c.round = round }

// SetQueueDelay changes how long queued operations wait when nothing needs them.
func (c *Config) SetQueueDelay(delay time.Duration) { c.queueDelay = delay }

// SetAskAfter changes after how many operations a delegation is asked for.
func (c *Config) SetAskAfter(operations int) { c.askAfter = operations }

// SetDelegationTime changes how long a delegation is relied on without a renewal.
func (c *Config) SetDelegationTime(length time.Duration) { c.delegationTime = length }

// SetSpaceWait changes how long a queue is kept while the NameNodes are full.
func (c *Config) SetSpaceWait(wait time.Duration) { c.spaceWait = wait }

// SetSessionTTL changes how long the session lasts without a renewal.
func (c *Config) SetSessionTTL(ttl time.Duration) { c.sessionTTL = ttl }

// SetMaxNodes changes how many nodes the kernel may keep. The result says how many it had in the
// last round.
func (c *Config) SetMaxNodes(count int) func() int {
	var known atomic.Int64
	known.Store(math.MaxInt32)
	c.maxNodes, c.counted = count, &known
	return func() int { return int(known.Load()) }
}

// SetNoPrune has the mount act as it does before Linux 6.18.
func (c *Config) SetNoPrune() { c.noPrune = true }

// CountPrefetched has the mount count the reads that it answers with a prefetched file.
func (c *Config) CountPrefetched(reads *atomic.Int64) { c.prefetched = reads }

// SetMemory changes how many bytes the mount takes the machine to have for it.
func (c *Config) SetMemory(bytes int64) { c.memory = bytes }
