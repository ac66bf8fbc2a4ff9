// Package virtual runs tests in virtual time, in a bubble of testing/synctest. The clock stands
// still while any goroutine works or waits for a system call, so neither a slow disk nor a busy
// processor can trip a timeout, and tests run with the timeouts that are shipped.
//
// Inside a bubble:
//
//   - Connections go over package memnet. A goroutine that waits for a socket stops the clock.
//   - So does one that waits for a sync.Mutex. A lock that is held across a sleep or a call is a channel.
//   - So does a loop that never waits. Pause in load loops.
//   - t.Run and t.Parallel are not allowed. Call them outside, with one bubble for each subtest.
//   - No channel or timer is shared with another bubble, also not through a global or a sync.Pool.
package virtual
