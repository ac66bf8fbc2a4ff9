package datanode

import (
	"cmp"
	"sync"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

// standing records whether the NameNodes have accepted or refused this node, and gives access to its watchdog.
// Together they decide whether the node takes chunks.
type standing struct {
	progress *progress // never nil in a node that was opened

	mu        sync.Mutex
	accepted  bool  // since this start; guarded by mu
	rejection error // set by a refused heartbeat, cleared by an accepted one; guarded by mu
}

// Standing tells whether the NameNodes have last accepted or refused a DataNode. Before their first response,
// neither is set.
type Standing struct {
	Accepted, Refused bool
	Key               dfs.Fingerprint // of the key with which the DataNode enrols; "" without a secret
}

// Standing returns whether the NameNodes accept or refuse this node. It may be called after Open.
func (d *DataNode) Standing() Standing {
	s := d.standing
	s.mu.Lock()
	defer s.mu.Unlock()
	return Standing{Accepted: s.accepted && s.rejection == nil, Refused: s.rejection != nil, Key: d.enrolment.Key()}
}

// isAccepted tells whether this node was accepted and has not been refused since.
func (s *standing) isAccepted() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.accepted && s.rejection == nil
}

// wasEverAccepted tells whether the NameNodes have accepted any heartbeat of this process.
func (s *standing) wasEverAccepted() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.accepted
}

// accept notes an accepted heartbeat, and tells whether that changes the standing.
func (s *standing) accept() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	changed := !s.accepted || s.rejection != nil
	s.accepted, s.rejection = true, nil
	return changed
}

// refuse notes a rejection, and tells whether it differs from the rejection that was in force.
func (s *standing) refuse(err error) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	changed := s.rejection == nil || s.rejection.Error() != err.Error()
	s.rejection = err
	return changed
}

// refused returns the rejection that is in force, or nil. Any caller may see its message.
func (s *standing) refused() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return redacted(s.rejection)
}

// redacted replaces the text of a rejection with a fixed one that any caller may see. The NameNode's text may
// name other daemons and their addresses, so it goes only to the log.
func redacted(rejection error) error {
	if rejection == nil {
		return nil
	}
	code := dfs.CodeOf(rejection)
	why := "the NameNodes refuse this DataNode; its log says why"
	switch code {
	case dfs.Conflict:
		why = "the NameNodes refuse this DataNode: another one has its ID, a newer process has registered, its address differs from the registered one, or a directory is not encrypted as required; its log says more"
	case dfs.WrongCluster:
		why = "the NameNodes refuse this DataNode: it belongs to another cluster; its log says more"
	case dfs.Unreachable:
		why = "the NameNodes do not reach this DataNode at its advertised address: set -self (on a server, --advertise); its log says more"
	}
	return dfs.Errorf(code, "%s%w", why, dfs.Private(rejection, ""))
}

// standstill returns an error if the watchdog finds the heartbeat or the maintenance loop stuck, and else nil.
func (s *standing) standstill() error {
	if s.progress == nil {
		return nil
	}
	return s.progress.standstill()
}

// fault returns a problem that needs an operator: the rejection that is in force, or stalled work. Else it returns nil.
func (s *standing) fault() error { return cmp.Or(s.refused(), s.standstill()) }

// check returns nil if the node may take chunks. Otherwise it returns the fault, or Unavailable before the first
// accepted heartbeat.
func (s *standing) check() error {
	if err := s.fault(); err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.accepted {
		return dfs.Errorf(dfs.Unavailable, "this DataNode has not been accepted by a NameNode yet; try again in a moment")
	}
	return nil
}
