package credential

import (
	"sync"
	"sync/atomic"
	"time"
)

// rereadAfter is how old the content of a secret file may be when it is used. A rotation takes
// longer than that from the new line in the file to the drop of the old secret.
const rereadAfter = 20 * time.Millisecond

// FollowParty is ParseParty for a user who runs for long. When text holds secrets, and was read
// from file, the function that is returned reads the file again as it is called, so the operator
// outlives a rotation. Any other text, or no file, gives a Party that stays.
func FollowParty(text, file string) (func() *Party, error) {
	party, err := ParseParty(text)
	if err != nil {
		return nil, err
	}
	if file == "" || party.Certificate == nil {
		return func() *Party { return party }, nil
	}
	f := &follower{file: file}
	f.last.Store(&reading{text, party, time.Now()})
	return f.party, nil
}

type follower struct {
	file      string
	rereading sync.Mutex
	last      atomic.Pointer[reading]
}

type reading struct {
	text  string
	party *Party
	at    time.Time
}

func (f *follower) party() *Party {
	if last := f.last.Load(); time.Since(last.at) < rereadAfter {
		return last.party
	}
	f.rereading.Lock() // all wait: after a pause, the last Party may have been dropped
	defer f.rereading.Unlock()
	next := *f.last.Load()
	if time.Since(next.at) < rereadAfter {
		return next.party
	}
	// A file that is missing or has no secret is being replaced, so the last Party stays.
	if text, err := ReadPrivate(f.file); err == nil && text != next.text {
		if party, err := ParseParty(text); err == nil && party.Certificate != nil {
			next.text, next.party = text, party
		}
	}
	next.at = time.Now()
	f.last.Store(&next)
	return next.party
}
