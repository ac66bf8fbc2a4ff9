package credential

import (
	"sync"
	"sync/atomic"
	"time"
)

// rereadAfter is how old the content of a secret file may be when it is used. A rotation takes
// longer than that from the new line in the file to the drop of the old secret.
const rereadAfter = 20 * time.Millisecond

// FollowTLSIdentity is ParseTLSIdentity for a user who runs for long. When text holds secrets, and was read
// from file, the function that is returned reads the file again as it is called, so the operator
// outlives a rotation. Any other text, or no file, gives a TLSIdentity that stays.
func FollowTLSIdentity(text, file string) (func() *TLSIdentity, error) {
	tlsIdentity, err := ParseTLSIdentity(text)
	if err != nil {
		return nil, err
	}
	if file == "" || tlsIdentity.Certificate == nil {
		return func() *TLSIdentity { return tlsIdentity }, nil
	}
	f := &follower{file: file}
	f.last.Store(&reading{text, tlsIdentity, time.Now()})
	return f.tlsIdentity, nil
}

type follower struct {
	file      string
	rereading sync.Mutex
	last      atomic.Pointer[reading]
}

type reading struct {
	text        string
	tlsIdentity *TLSIdentity
	at          time.Time
}

func (f *follower) tlsIdentity() *TLSIdentity {
	if last := f.last.Load(); time.Since(last.at) < rereadAfter {
		return last.tlsIdentity
	}
	f.rereading.Lock() // all wait: after a pause, the last TLSIdentity may have been dropped
	defer f.rereading.Unlock()
	next := *f.last.Load()
	if time.Since(next.at) < rereadAfter {
		return next.tlsIdentity
	}
	// A file that is missing or has no secret is being replaced, so the last TLSIdentity stays.
	if text, err := ReadPrivate(f.file); err == nil && text != next.text {
		if tlsIdentity, err := ParseTLSIdentity(text); err == nil && tlsIdentity.Certificate != nil {
			next.text, next.tlsIdentity = text, tlsIdentity
		}
	}
	next.at = time.Now()
	f.last.Store(&next)
	return next.tlsIdentity
}
