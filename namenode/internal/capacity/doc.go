// Package capacity calculates how much data fits on unequal DataNodes when each shard or replica needs
// a node of its own.
package capacity
