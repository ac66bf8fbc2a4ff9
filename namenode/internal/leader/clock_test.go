package leader

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

const (
	clockDay = 24 * time.Hour
	year     = 365 * clockDay
)

// clockOwner has a wall clock and a state that are off from the true time.
type clockOwner struct {
	*Clock
	wallOff   time.Duration
	state     time.Time
	saved     time.Time
	saveFails error
}

func newClockOwner(vote ClockVote, wallOff, stateOff time.Duration) *clockOwner {
	l := &clockOwner{wallOff: wallOff, state: time.Now().Add(stateOff).Round(0)}
	l.start(vote)
	return l
}

func (l *clockOwner) start(vote ClockVote) {
	l.Clock = NewClock(ClockConfig{
		Wall: func() time.Time { return time.Now().Add(l.wallOff) }, State: func() time.Time { return l.state }, JumpedFrom: l.saved,
		SaveJump: func(from time.Time) error {
			if l.saveFails == nil {
				l.saved = from
			}
			return l.saveFails
		},
	})
	l.vote(vote)
}

func (l *clockOwner) vote(vote ClockVote, skews ...time.Duration) {
	l.Compare(func() (ClockVote, []time.Duration) { return vote, skews })
}

func (l *clockOwner) expect(t *testing.T, off time.Duration, trusted bool) {
	t.Helper()
	r := l.Read()
	if got := time.Until(r.Time); got != off || r.Trusted() != trusted {
		t.Errorf("the time is %s off and trusted: %t; want %s and %t", got, r.Trusted(), off, trusted)
	}
}

func TestAStepIsNotFollowedOnceAnotherVoterHasJoined(t *testing.T) {
	for _, step := range []time.Duration{time.Hour, year} {
		synctest.Test(t, func(t *testing.T) {
			l := newClockOwner(ClockAlone, 0, 0)
			l.vote(ClockConfirmed) // as the leader does when the members have changed
			l.wallOff = step
			l.expect(t, 0, false)
		})
	}
}

func TestTimeAfterAnHour(t *testing.T) {
	for name, test := range map[string]struct {
		vote        ClockVote
		wall, state time.Duration // off from the true time
		want        time.Duration
		trusted     bool
	}{
		"confirmed after a year's outage": {ClockConfirmed, 0, -year, 0, true},
		"unconfirmed and ahead":           {ClockUnconfirmed, year, 0, 0, false},
		"unconfirmed and behind":          {ClockUnconfirmed, -year, 0, 0, false},
		"unconfirmed and right":           {ClockUnconfirmed, 0, 0, 0, false},
		"alone after a weekend":           {ClockAlone, 0, -3 * clockDay, 0, true},
		"alone after a jump":              {ClockAlone, year, 0, year, false},
		"alone after the holidays":        {ClockAlone, 0, -10 * clockDay, 0, false},
		"alone and behind":                {ClockAlone, -year, 0, -30 * time.Minute, false},
		"the state is a little ahead":     {ClockConfirmed, 0, 20 * time.Minute, 0, true},
		"the state is far ahead":          {ClockConfirmed, 0, clockDay, clockDay - 30*time.Minute, false},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l := newClockOwner(test.vote, test.wall, test.state)
				time.Sleep(time.Hour)
				l.expect(t, test.want, test.trusted)
			})
		})
	}
}

func TestAStepOfTheWallClockVoidsTheVote(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newClockOwner(ClockConfirmed, 0, 0)
		l.wallOff = time.Hour
		l.expect(t, 0, false)
		l.Compare(func() (ClockVote, []time.Duration) { l.wallOff = year; return ClockConfirmed, nil }) // between the comparison and its result
		l.expect(t, 0, false)
		l.vote(ClockConfirmed)
		l.expect(t, year, true)
	})
}

func TestAccept(t *testing.T) {
	for name, state := range map[string]time.Duration{"forward": -year, "back": year} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l := newClockOwner(ClockAlone, 0, state)
				lost := errors.New("lost")
				if _, err := l.Accept(func() error { return lost }); !errors.Is(err, lost) {
					t.Errorf("a failed commit: %v", err)
				}
				l.expect(t, max(state, 0), false)

				before, err := l.Accept(func() error { l.state = l.Read().Time; return nil })
				if err != nil || before.Ahead != max(state, 0) {
					t.Errorf("it was %s ahead: %v", before.Ahead, err)
				}
				l.expect(t, 0, true)

				l.vote(ClockUnconfirmed)
				if _, err := l.Accept(nil); dfs.CodeOf(err) != dfs.Conflict {
					t.Errorf("an unconfirmed clock: %v", err)
				}
			})
		})
	}
}

func TestClocksThatDisagreeMoveTheTimeToTheEarliest(t *testing.T) {
	for name, test := range map[string]struct {
		wall, other, state, want time.Duration // off from the true time
	}{
		"the leader is ahead":                  {year, 0, 0, 0},
		"the other is ahead":                   {0, year, 0, 0},
		"the leader is ahead after a night":    {year, 0, -clockDay, 0},
		"the leader was reset during a night":  {-year, 0, -clockDay, 0},
		"the other was reset during a night":   {0, -year, -clockDay, 0},
		"one is ahead, and the state a little": {year, 0, time.Hour, time.Hour},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l := newClockOwner(ClockUnconfirmed, test.wall, test.state)
				l.vote(ClockUnconfirmed, 0, test.other-test.wall)
				l.expect(t, test.want, false)
			})
		})
	}
}

func TestAfterAnOutageTheLatestClockDatesChanges(t *testing.T) {
	const away = 10 * clockDay
	for name, test := range map[string]struct {
		wall, other, want time.Duration // off from the true time
	}{
		"the leader's has stood still": {-away, 0, 0},
		"the other has stood still":    {0, -away, 0},
		"the other has been reset":     {0, -50 * year, 0},
		"one is a day ahead":           {0, clockDay, clockDay},
		"one is a year ahead":          {year, 0, 0},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l := newClockOwner(ClockUnconfirmed, test.wall, -away)
				l.vote(ClockRestarted, 0, test.other-test.wall)
				l.expect(t, test.want, false)
			})
		})
	}
}

func TestAConfirmedClockEndsTheOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newClockOwner(ClockConfirmed, 0, -clockDay)
		l.vote(ClockRestarted, 0, clockDay)
		l.expect(t, 0, false)
	})
}

func TestAJumpIsRememberedUntilItIsSettled(t *testing.T) {
	jumped := func(t *testing.T) *clockOwner {
		l := newClockOwner(ClockAlone, year, 0)
		l.state = l.Read().Time
		l.start(ClockAlone)
		l.expect(t, year, false)
		return l
	}
	synctest.Test(t, func(t *testing.T) {
		l := jumped(t)
		l.vote(ClockConfirmed)
		l.expect(t, year, true)
		l.start(ClockAlone)
		l.expect(t, year, true)

		for wall, undone := range map[time.Duration]bool{year: false, 0: true, day: true, 10 * day: false, -day: false} {
			l = jumped(t)
			l.wallOff = wall
			if got := l.Read().JumpUndone(); got != undone {
				t.Errorf("with a clock that is %s off, the jump is undone: %t", wall, got)
			}
		}
	})
}

func TestAJumpThatCannotBeSavedIsNotFollowed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newClockOwner(ClockAlone, 0, 0)
		l.wallOff = year
		l.saveFails = errors.New("the disk is full")
		l.expect(t, 0, false)
		l.saveFails = nil
		l.expect(t, year, false)
	})
}
