package leader

import (
	"slices"
	"sync"
	"time"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

// The Clock decides what time a leader stamps into the log, and whether it may delete
// by age. Doubt about the clock pauses that deletion, and nothing else.
//
//	the leader's wall clock is       the cluster's time                        things expire
//	confirmed by a majority          follows it                                yes
//	not confirmed                    runs on, at least at the earliest clock   no
//	not confirmed after an outage    runs on, at least at the latest clock     no
//	the only one                     follows it                                yes
//	the only one, and has jumped     follows it                                no
//
// "Runs on" means that it advances with the monotonic clock. The earliest and the latest clock are those of the voters.
//
// An outage is assumed if no voter that responds has been running since the previous leadership. It
// is over when a majority first confirms the clock.
//
// A jump is a step forward by more than MaxClockJump. It is remembered across restarts, until the
// operator or a majority confirms the clock, or the clock goes back to where it was.
//
// Only Accept takes the cluster's time back. While the time is ahead of a clock that it follows,
// it runs at half speed, so that the clock catches up and changes still get distinct times.
//
// Lock order: Clock.mu, then the state machine's lock.

const (
	// ClockTolerance is how far two times may differ and still agree.
	ClockTolerance = time.Minute
	// MaxClockJump is how far the clock of a lone NameNode may move at once and still be trusted. The
	// NameNode cannot tell a wrong clock from having been switched off, so this allows for a long weekend.
	MaxClockJump = 4 * 24 * time.Hour
	// maxOutage is the longest outage that is inferred from a clock which others contest. It bounds how
	// much a wrong clock can add to a default retention, which nobody can shorten again.
	maxOutage = 180 * 24 * time.Hour
)

// ClockVote is what the NameNodes say of the leader's wall clock.
type ClockVote int

// The results of a vote.
const (
	ClockUnconfirmed ClockVote = iota // no majority has about the same time
	ClockConfirmed                    // a majority has
	ClockAlone                        // the leader is the only voter
	ClockRestarted                    // as Unconfirmed, and all that respond were started after the last leadership
)

// ClockConfig is what a Clock works with.
type ClockConfig struct {
	Wall func() time.Time
	// State returns the time of the replicated state, which is the Unix epoch in a new cluster.
	State func() time.Time
	// JumpedFrom is the last time that was given to SaveJump, also by an earlier process.
	JumpedFrom time.Time
	// SaveJump stores ClockReading.JumpedFrom durably.
	SaveJump func(from time.Time) error
}

// Clock is the cluster's time during one leadership. It is safe for concurrent use.
type Clock struct {
	wall     func() time.Time
	state    func() time.Time
	saveJump func(time.Time) error

	mu         sync.Mutex
	vote       ClockVote // the result of the last vote
	voted      moment    // when that vote began
	outageOver bool      // some vote has ended in ClockConfirmed or ClockAlone
	time       time.Time // the cluster's time, as of advancedAt
	advancedAt time.Time // monotonic
	jumpedFrom time.Time // see ClockReading.JumpedFrom
	accepting  bool      // Accept is under way, so the cluster's time may be behind the state's
}

// moment is a reading of the wall clock and the monotonic clock.
type moment struct{ wall, monotonic time.Time }

// NewClock returns a Clock that is unconfirmed until Compare.
func NewClock(config ClockConfig) *Clock {
	c := &Clock{
		wall: config.Wall, state: config.State, saveJump: config.SaveJump,
		time: config.State(), advancedAt: time.Now(), jumpedFrom: config.JumpedFrom,
	}
	if c.time.UnixMilli() == 0 { // a new cluster has no time yet, and starts from the wall clock
		c.time = c.moment().wall
	}
	return c
}

func (c *Clock) moment() moment { return moment{c.wall().Round(0), time.Now()} }

// Compare calls vote and records its result. The result lasts until the next vote, or until the wall clock is
// stepped. ClockAlone outlasts such a step, so the caller must take a new vote when the voters change. skews is how
// far each voter's clock is ahead of the wall clock, and is nil unless a majority has responded.
func (c *Clock) Compare(vote func() (result ClockVote, skews []time.Duration)) {
	began := c.moment()
	result, skews := vote()
	c.mu.Lock()
	defer c.mu.Unlock()
	c.advance() // the time so far went by the previous vote
	c.vote = result
	c.voted = began
	if result == ClockConfirmed || result == ClockAlone {
		c.outageOver = true
		return
	}
	now := c.moment()
	if c.stepped(now) { // the skews were measured against another time
		return
	}
	c.catchUp(now.wall, skews)
	if result == ClockRestarted && !c.outageOver {
		c.coverOutage(now.wall, skews)
	}
}

// catchUp advances the time to the earliest clock of a voter, because the cluster may have been without a leader.
// A clock that is far behind the cluster's time has been reset, and does not count.
func (c *Clock) catchUp(wall time.Time, skews []time.Duration) {
	for _, skew := range slices.Sorted(slices.Values(skews)) {
		if clock := wall.Add(skew); c.time.Sub(clock) <= MaxClockJump {
			c.time = later(c.time, clock)
			return
		}
	}
}

// coverOutage advances the time to the latest clock of a voter, because the other clocks may have stood still while
// their machines were off. Late is the safe side: a change that is dated too early would also expire too early.
func (c *Clock) coverOutage(wall time.Time, skews []time.Duration) {
	limit := c.time.Add(maxOutage)
	for _, skew := range skews {
		if clock := wall.Add(skew); clock.Before(limit) {
			c.time = later(c.time, clock)
		}
	}
}

// ClockReading is the cluster's time, and what is known of it.
type ClockReading struct {
	Time time.Time
	// Ahead is how far Time is ahead of the leader's wall clock; negative if it is behind.
	Ahead time.Duration
	// Uncontested says that a majority confirms the wall clock, or that there is nobody to ask.
	Uncontested bool
	// JumpedFrom is the time from which a lone NameNode has followed its clock by more than MaxClockJump.
	// It is zero once the operator or a majority has confirmed the clock.
	JumpedFrom time.Time
}

// Trusted tells whether things may expire by this time.
func (r ClockReading) Trusted() bool {
	return r.Uncontested && r.Ahead.Abs() <= ClockTolerance && r.JumpedFrom.IsZero()
}

// JumpUndone tells whether the wall clock has gone back to about where it jumped from. So the jump
// was a mistake, and the clock can be accepted without the operator.
func (r ClockReading) JumpUndone() bool {
	if r.JumpedFrom.IsZero() || !r.Uncontested || r.Ahead <= ClockTolerance {
		return false
	}
	wall := r.Time.Add(-r.Ahead)
	passed := wall.Sub(r.JumpedFrom)
	return passed >= -ClockTolerance && passed <= MaxClockJump
}

// Read returns the current reading. It must not be called with the state machine's lock held.
func (c *Clock) Read() ClockReading {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.advance()
}

// stepped tells whether the wall clock was set since the vote began.
func (c *Clock) stepped(now moment) bool {
	step := now.wall.Sub(c.voted.wall) - now.monotonic.Sub(c.voted.monotonic)
	return step.Abs() > ClockTolerance
}

// advance brings the cluster's time up to date, by the table at the top of this file. The caller holds mu.
func (c *Clock) advance() ClockReading {
	now := c.moment()
	elapsed := now.monotonic.Sub(c.advancedAt)
	expected := c.time.Add(elapsed)
	confirmed := c.vote == ClockConfirmed && !c.stepped(now)
	uncontested := confirmed || c.vote == ClockAlone
	wallAhead := now.wall.Sub(expected)
	follows := uncontested // whether the cluster's time follows the wall clock
	switch {
	case confirmed && wallAhead >= -ClockTolerance: // a majority confirms the clock, which ends a jump
		c.setJump(time.Time{})
	case c.vote == ClockAlone && c.jumpedFrom.IsZero() && wallAhead > MaxClockJump:
		// A lone clock has jumped. Follow it only once the jump is stored: otherwise a restart would find the new
		// time in the state, and trust it.
		follows = c.setJump(expected)
	}
	if follows {
		c.time = later(now.wall, c.time.Add(elapsed/2)) // half speed while it is ahead
	} else {
		c.time = expected
	}
	if !c.accepting {
		c.time = later(c.time, c.state())
	}
	c.advancedAt = now.monotonic
	return ClockReading{Time: c.time, Ahead: c.time.Sub(now.wall), Uncontested: uncontested, JumpedFrom: c.jumpedFrom}
}

// setJump stores the time from which the clock has jumped (zero for no jump), and tells whether that succeeded.
// After a failure nothing expires, and the next reading tries again.
func (c *Clock) setJump(from time.Time) bool {
	if !from.Equal(c.jumpedFrom) && c.saveJump(from) != nil {
		return false
	}
	c.jumpedFrom = from
	return true
}

func later(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}

// Accept makes the wall clock the cluster's time, and returns the reading from before. commit must write the new
// time to the state; if it fails, the time stays as it was. Accept does nothing if the time is trusted already.
func (c *Clock) Accept(commit func() error) (ClockReading, error) {
	before, err := c.beginAccept()
	if err != nil || before.Trusted() {
		return before, err
	}
	err = commit()
	c.mu.Lock()
	defer c.mu.Unlock()
	c.accepting = false
	if err != nil {
		c.time = before.Time
		return before, err
	}
	if !c.setJump(time.Time{}) {
		return before, dfs.Errorf(dfs.Unavailable, "the meta-dir cannot be written, so nothing expires yet; see the log of the NameNode")
	}
	return before, nil
}

// beginAccept returns the current reading. Unless that is trusted, it also sets the time to the wall clock.
func (c *Clock) beginAccept() (ClockReading, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	before := c.advance()
	switch {
	case c.accepting:
		return before, dfs.Errorf(dfs.Conflict, "the cluster's time is being set by another request; see 'dfs status'")
	case !before.Uncontested:
		return before, dfs.Errorf(dfs.Conflict, "most NameNodes do not confirm the leader's clock; 'dfs status' shows which clock to correct first")
	case !before.Trusted():
		c.time = before.Time.Add(-before.Ahead)
		c.accepting = true
	}
	return before, nil
}
