package credential

import (
	"sync"
	"sync/atomic"
	"time"
)

// rereadAfter is how old the content of a secret file may be when it is used. A rotation takes
// longer than that between adding the new secret to the file and dropping the old one.
const rereadAfter = 20 * time.Millisecond

// FollowTLSIdentity is ParseTLSIdentity for a long-running client. It returns a function that gives the current
// identity. If text holds secrets and was read from file, that function rereads the file, so the operator's client
// keeps working after a rotation. For any other text, or if file is "", the identity never changes.
func FollowTLSIdentity(text, file string) (func() *TLSIdentity, error) {
	tlsIdentity, err := ParseTLSIdentity(text)
	if err != nil {
		return nil, err
	}
	if file == "" || tlsIdentity.Certificate == nil { // only secrets give a certificate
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
	f.rereading.Lock() // other callers wait too: the secret of a stale identity may have been dropped
	defer f.rereading.Unlock()
	next := *f.last.Load()
	if time.Since(next.at) < rereadAfter { // another caller has just reread the file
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
