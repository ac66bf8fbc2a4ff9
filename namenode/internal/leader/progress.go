package leader

import (
	"time"

	"github.com/dfs-go/dfs-go/fsm"
)

// progressInterval is how often the leader checks whether members have made more of the log durable than is recorded.
const progressInterval = 2 * time.Second

// progress is the task that records in the state how much of the log each member has made durable. Any later leader
// can then refuse a member that comes back with less.
type progress struct {
	*group
	members   Members
	lastEntry uint64 // the log index of the last entry that this task has proposed
}

// record is one round of the task. The entry that records progress is itself progress, so it does not cause another
// entry: otherwise an idle cluster would write for ever.
func (p *progress) record() {
	var command fsm.NoteProgress
	members := p.members.Progress()
	p.Read(func(s *fsm.State) {
		if len(members) < 2 {
			return
		}
		for _, m := range members {
			known, _ := s.Member(m.ID)
			if known.Incarnation.Nonce != m.Nonce || m.Nonce == 0 {
				continue // the state does not know this process yet; it will announce itself
			}
			advanced := m.Index > known.Durable && m.Index > p.lastEntry
			if advanced || m.Term > known.Term {
				command.Members = append(command.Members, m)
			}
		}
	})
	if err := p.members.TakeSeat(p.ctx); err != nil && p.ctx.Err() == nil {
		p.logger.Warn("the leader's membership claim could not be recorded and will be tried again", "error", err)
	}
	if len(command.Members) == 0 {
		return
	}
	if result, ok := p.Try("progress of members", &command); ok {
		p.lastEntry = result.Index
	}
}
