//go:build linux

package mount

import (
	"context"
	"errors"
	"os"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/internal/clientcore"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/mount/internal/delegation"
	"github.com/dfs-go/dfs-go/mount/internal/inodes"
	"github.com/dfs-go/dfs-go/mount/internal/openfile"
)

const (
	defaultSessionTTL = 30 * time.Second // without a renewal for so long, a lock goes to whoever asks for it
	renewalsPerTTL    = 6
	pinLinger         = time.Second // so that a file which is opened again and again is pinned once
	releaseTimeout    = 2 * time.Second
)

// session is the mount's lease in the cluster, which owns its locks and pins. A pin keeps an open file usable after
// it is moved or deleted. A mount also works without a session, as with a key that may not open one. Its open files
// are then lost sooner when they are moved or deleted.
type session struct {
	c        *client.Client
	requests inodes.Client
	log      hclog.Logger
	ttl      time.Duration
	label    string       // host:directory, which is shown with its locks
	files    sessionFiles // prove to a later mount whether this process has died
	doubts   doubts       // see predecessors.go

	cluster *delegation.Delegator // whose queue may have files to pin

	clock func() time.Duration // that also counts while the machine sleeps

	calls chan struct{} // held while the lease is renewed or replaced

	mu        sync.Mutex
	token     uint64   // 0 while there is none
	file      *os.File // the session file of the token; nil if there is none
	renewed   time.Time
	denial    error           // of the last request for a new session; nil after a success
	rejection error           // why the last renewal was refused, if the key was the cause; else nil
	awake     time.Duration   // on the clock, when the process was last seen running
	sleeps    int             // how often the process was suspended for longer than ttl; see Term
	pins      map[uint64]*pin // by inode
	revoked   []uint64        // the inodes whose locks it has lost, as of the last renewal; sorted
}

// pin is the state of the pin of a file that is open, or was until lately.
type pin struct {
	users     int           // between Use and Done
	requested uint64        // token of the session that may have pinned it
	held      uint64        // token of the session that is known to have pinned it
	idle      time.Time     // since when it has no users
	leaving   chan struct{} // not nil while it is being unpinned; closed then
}

func newSession(clock func() time.Duration, c *client.Client, cluster *delegation.Delegator, log hclog.Logger, ttl time.Duration, label string) *session {
	return &session{clock: clock, awake: clock(), c: c, requests: inodes.NewClient(c), cluster: cluster, log: log, ttl: ttl, label: label, calls: make(chan struct{}, 1), pins: make(map[uint64]*pin)}
}

// current returns the token, or 0.
func (s *session) current() uint64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.token
}

// Term implements openfile.Session. A background task calls it in each round, so a gap longer than the TTL means
// that the process or the machine was suspended. That is counted in sleeps.
func (s *session) Term() openfile.Term {
	s.mu.Lock()
	defer s.mu.Unlock()
	now := s.clock()
	if now-s.awake > s.ttl {
		s.sleeps++
	}
	s.awake = now
	return openfile.Term{Token: s.token, Sleeps: s.sleeps}
}

// Rejection implements openfile.Session.
func (s *session) Rejection() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.rejection
}

// isPossible tells whether the mount has a session or can get one later. An anonymous client cannot, and can never write.
func (s *session) isPossible() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return !s.rejectsAnonymous(s.denial)
}

func (s *session) rejectsAnonymous(err error) bool {
	return !clientcore.Of(s.c).HasCredential() && (errors.Is(err, client.ErrUnauthenticated) || errors.Is(err, client.ErrForbidden))
}

// recordDenial takes the result of a request for a session. A key that may not read gets none, and has no use for one.
func (s *session) recordDenial(err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	needless := errors.Is(err, client.ErrForbidden) || s.rejectsAnonymous(err)
	if err != nil && s.denial == nil && !needless {
		s.log.Warn("the mount has no session; until it gets one, locks fail and open files are not pinned", "error", err)
	}
	s.denial = err
}

func (s *session) renewalDue() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return time.Since(s.renewed) >= s.ttl/renewalsPerTTL
}

// Renew implements openfile.Session. It renews the lease, or takes a new one if that has ended or there is none. It
// returns the token, or 0 if no lease could be taken.
func (s *session) Renew(ctx context.Context) uint64 {
	select {
	case s.calls <- struct{}{}:
		defer func() { <-s.calls }()
	case <-ctx.Done():
		return s.current()
	}
	token, began := s.current(), time.Now()
	var rejection error
	if token != 0 {
		err := s.sendRenewal(ctx, token, 0)
		if errors.Is(err, client.ErrUnauthenticated) || errors.Is(err, client.ErrForbidden) {
			rejection = err
		}
		if errors.Is(err, client.ErrConflict) {
			s.log.Warn("the session has ended: its locks are lost, and so are open files that were moved or deleted", "error", err)
			token = 0
			s.set(0, began)
		} else if unanswered(err) {
			return token
		}
	}
	if token == 0 {
		lease, err := s.requests.NewSession(ctx, s.ttl, s.label)
		token = lease.Token
		s.recordDenial(err)
		if errors.Is(err, client.ErrUnauthenticated) && clientcore.Of(s.c).HasCredential() {
			rejection = err
		}
	}
	s.mu.Lock()
	s.rejection = rejection
	s.mu.Unlock()
	s.set(token, began)
	return token
}

// sendRenewal also acknowledges the loss of the locks of an inode, unless that is 0. The caller holds calls.
func (s *session) sendRenewal(ctx context.Context, token, acknowledge uint64) error {
	revoked, err := s.requests.Renew(ctx, token, acknowledge)
	if err != nil {
		return err
	}
	slices.Sort(revoked)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.revoked = revoked
	return nil
}

// IsRevoked implements openfile.Session.
func (s *session) IsRevoked(inode uint64) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	_, found := slices.BinarySearch(s.revoked, inode)
	return found
}

func (s *session) hasRevoked() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.revoked) > 0
}

// Acknowledge implements openfile.Session.
func (s *session) Acknowledge(ctx context.Context, inode uint64) error {
	select {
	case s.calls <- struct{}{}:
		defer func() { <-s.calls }()
	case <-ctx.Done():
		return ctx.Err()
	}
	if !s.IsRevoked(inode) {
		return nil
	}
	return s.sendRenewal(ctx, s.current(), inode)
}

func (s *session) set(token uint64, renewed time.Time) {
	s.mu.Lock()
	if token != s.token {
		s.revoked = nil
		s.closeFile(true)
		s.createFile(token)
	}
	s.token, s.renewed = token, renewed
	s.mu.Unlock()
	s.cluster.SetSession(token)
}

// createFile and closeFile are called with mu held.
func (s *session) createFile(token uint64) {
	if token == 0 {
		return
	}
	var err error
	if s.file, err = s.files.create(s.label, token); err != nil {
		s.log.Warn("after a crash of this mount, its locks will hold up the next one for half a minute; choose another --spool-dir", "error", err)
	}
}

// closeFile leaves the file to the next mount unless the session has ended.
func (s *session) closeFile(ended bool) {
	if s.file == nil {
		return
	}
	if ended {
		_ = os.Remove(s.files.path(s.label, s.token)) // else the next mount does it
	}
	_ = s.file.Close() // it matters only while it is locked
	s.file = nil
}

// with calls do with the session's token. After client.ErrConflict it renews the session, and calls do once more if
// the session was replaced or has lost locks.
func (s *session) with(ctx context.Context, do func(token uint64) error) error {
	token := s.current()
	err := do(token)
	if token != 0 && errors.Is(err, client.ErrConflict) {
		if next := s.Renew(ctx); next != token || s.hasRevoked() {
			return do(next)
		}
	}
	return err
}

// Use implements openfile.Session. It waits for an unpin of the file that is under way.
func (s *session) Use(ctx context.Context, inode uint64) error {
	for {
		s.mu.Lock()
		p := s.pinOf(inode)
		leaving := p.leaving
		if leaving == nil {
			p.users++
		}
		s.mu.Unlock()
		if leaving == nil {
			return nil
		}
		select {
		case <-leaving:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

func (s *session) pinOf(inode uint64) *pin {
	if s.pins[inode] == nil {
		s.pins[inode] = &pin{idle: time.Now()}
	}
	return s.pins[inode]
}

// Done implements openfile.Session.
func (s *session) Done(inode uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	p := s.pins[inode]
	if p.users, p.idle = p.users-1, time.Now(); p.users == 0 && p.requested == 0 {
		delete(s.pins, inode)
	}
}

// record notes that a request has asked to pin a file in a session. held says that it is known to have succeeded.
func (s *session) record(token, inode uint64, held bool) {
	if token == 0 {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	p := s.pinOf(inode)
	if p.requested = max(p.requested, token); held {
		p.held = token
	}
}

// state tells whether the session has been asked to pin a file, and whether it is known to have.
// Both are true when there is no session.
func (s *session) state(inode uint64) (requested, held bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	p := s.pins[inode]
	return s.token == 0 || p != nil && p.requested == s.token, s.token == 0 || p != nil && p.held == s.token
}

// pin pins at most dfs.MaxPinsPerRequest files that are in use, and tells whether it has found all.
func (s *session) pin(ctx context.Context, refs ...dfs.Ref) (all bool, err error) {
	if err := s.cluster.Flush(ctx); err != nil {
		return false, err
	}
	err = s.with(ctx, func(token uint64) error {
		if token == 0 {
			return nil
		}
		count, err := s.requests.KeepOpen(ctx, token, nil, refs)
		all = err == nil && count == len(refs)
		for _, ref := range refs {
			s.record(token, ref.Inode, all)
		}
		return err
	})
	return all, err
}

// editable is a file that is pinned and may be written, with the free space of its directory if that is known.
type editable struct {
	File      *client.File
	FreeSpace *client.Room
}

// openToEdit opens and pins a file that is in use. Its result has no File unless both have succeeded.
func (s *session) openToEdit(ctx context.Context, at location) (granted editable, err error) {
	err = s.with(ctx, func(token uint64) (err error) {
		if token == 0 {
			return nil
		}
		_, held := s.state(at.Inode)
		granted.File, granted.FreeSpace, err = s.requests.OpenToEdit(ctx, token, at.Path, at.Ref, held)
		s.record(token, at.Inode, err == nil && !held)
		return err
	})
	return granted, err
}

// hold pins a file that is about to be used, unless it is pinned already, and tells whether it is pinned now. The
// pin lasts for pinLinger at least.
func (s *session) hold(ctx context.Context, ref dfs.Ref) bool {
	if s.Use(ctx, ref.Inode) != nil {
		return false
	}
	defer s.Done(ref.Inode)
	if _, held := s.state(ref.Inode); held && s.current() != 0 {
		return true
	}
	pinned, err := s.pin(ctx, ref)
	if err != nil {
		s.log.Debug("a large file is not pinned", "error", err)
	}
	return pinned
}

// unpinIdle lets go of the files that nobody has used for a while.
func (s *session) unpinIdle(ctx context.Context) {
	for more := true; more; {
		token, inodes, leaving := s.pickIdle()
		var err error
		if len(inodes) > 0 {
			err = s.unpin(ctx, token, inodes)
		}
		s.mu.Lock()
		for _, inode := range inodes {
			if s.pins[inode].leaving, s.pins[inode].held = nil, 0; err == nil {
				delete(s.pins, inode)
			}
		}
		s.mu.Unlock()
		close(leaving)
		more = err == nil && len(inodes) == dfs.MaxPinsPerRequest
	}
}

func (s *session) unpin(ctx context.Context, token uint64, inodes []uint64) error {
	for _, inode := range inodes {
		if err := s.cluster.FlushInode(ctx, inode); err != nil { // or a queued operation would pin it afterwards
			return err
		}
	}
	_, err := s.requests.KeepOpen(ctx, token, inodes, nil)
	return err
}

// pickIdle marks up to one request's worth of idle pins as leaving, and returns them. The caller must close leaving.
func (s *session) pickIdle() (token uint64, inodes []uint64, leaving chan struct{}) {
	s.mu.Lock()
	defer s.mu.Unlock()
	leaving = make(chan struct{})
	for inode, p := range s.pins {
		switch {
		case p.users > 0 || time.Since(p.idle) < pinLinger: // it stays
		case p.requested != s.token || s.token == 0: // it has ended with its session
			delete(s.pins, inode)
		case len(inodes) < dfs.MaxPinsPerRequest:
			p.leaving, inodes = leaving, append(inodes, inode)
		}
	}
	return s.token, inodes, leaving
}

// close ends the lease, with all its pins and locks.
func (s *session) close(ctx context.Context) {
	token := s.current()
	if token == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), releaseTimeout)
	defer cancel()
	err := s.c.Release(ctx, token) // else it expires, or the next mount ends it
	s.mu.Lock()
	defer s.mu.Unlock()
	s.closeFile(err == nil)
}
