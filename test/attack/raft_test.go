//go:build linux

package attack

import (
	"context"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/test/testbed/faults"
)

const (
	speakers     = 60              // at a time: each says something new again and again
	speechLength = 4 * time.Second // that a speaker stays at most
)

// TestRaftPort: attackers at the port on which NameNodes talk to each other.
func TestRaftPort(t *testing.T) {
	suffer(t, []attack{
		{name: "connections without a word", do: silence},
		{name: "noise", do: func(ctx context.Context, f *field, h *hostility) {
			h.rush(ctx, 16, func(ctx context.Context, i int) {
				noise := make([]byte, 300)
				for k := range noise {
					noise[k] = byte(rand.Uint32())
				}
				if i%2 == 0 {
					copy(noise, "DFSR\x02\x01\x00")
				}
				short, cancel := context.WithTimeout(ctx, 100*time.Millisecond)
				defer cancel()
				h.hold(short, sloth{addr: f.nameNodes()[i%nameNodes].raft, begin: noise})
			})
		}},
		{name: "what strangers say", do: speak(func(f *field, i int) (daemon, guise, error) {
			cluster := f.cluster
			if i%3 == 0 {
				cluster = ""
			}
			return f.nameNodes()[i%nameNodes], f.stranger(cluster), nil
		})},
		{name: "what somebody with the ID of a follower says to the leader", do: speak(func(f *field, i int) (daemon, guise, error) {
			g, err := f.as(f.followers()[0])
			return f.leader, g, err
		})},
		{name: "what somebody with the ID of a follower says to the other one", do: speak(func(f *field, i int) (daemon, guise, error) {
			g, err := f.as(f.followers()[0])
			return f.followers()[1], g, err
		})},
		{name: "what somebody without a cluster says with the ID of a follower", do: speak(func(f *field, i int) (daemon, guise, error) {
			g, err := f.as(f.followers()[0])
			g.cluster = ""
			return f.nameNodes()[i%nameNodes], g, err
		})},
		{name: "connections of a member that says nothing more", do: func(ctx context.Context, f *field, h *hostility) {
			h.crowd(ctx, connections, func(ctx context.Context, i int) {
				g, err := f.as(f.followers()[0])
				if err != nil {
					h.count(err.Error())
					return
				}
				to := f.leader
				if i%4 == 0 {
					to = f.followers()[1]
				}
				h.speak(ctx, to.raft, g.hello(), nil, time.Hour)
			})
		}, after: comeBack},
	})
}

// silence has attackers hold all Raft ports and say nothing, or less than a greeting.
func silence(ctx context.Context, f *field, h *hostility) {
	h.crowd(ctx, connections, func(ctx context.Context, i int) {
		s := sloth{addr: f.nameNodes()[i%nameNodes].raft}
		switch i % 3 {
		case 1:
			s.begin = []byte("DFSR")
		case 2:
			s.begin, s.drip = []byte("DFSR\x02\x00\xff"), []byte{1}
		}
		h.hold(ctx, s)
	})
}

// TestElectionUnderAttack: whoever holds Raft ports keeps no NameNode from coming
// back, and none from being elected.
func TestElectionUnderAttack(t *testing.T) {
	faults.Duration(t)
	f := newField(t, dice(t))
	ctx, end := context.WithCancel(t.Context())
	h := newHostility()
	silence(ctx, f, h)
	t.Cleanup(func() {
		end()
		h.group.Wait()
		t.Logf("%s", h)
	})
	wait(ctx, 2*rampTime) // until they are all there
	follower := f.followers()[0]
	f.bed.Restart(follower.id)
	f.within(t, "a follower that was started anew knows the leader", func() bool {
		reply, err := askLeader(follower)
		return err == nil && reply.Leader != nil && reply.Term == f.term
	})
	f.bed.WaitReady()
	f.bed.Kill(f.leader.id)
	f.within(t, "the others have another leader", func() bool {
		for _, d := range f.followers() {
			reply, err := askLeader(d)
			if err != nil || reply.Leader == nil || string(reply.Leader.ID) == f.leader.id {
				return false
			}
		}
		return true
	})
}

// within fails the test when something takes longer than everything may take to
// be as usual.
func (f *field) within(t *testing.T, what string, done func() bool) {
	t.Helper()
	began := time.Now()
	for !done() {
		if time.Since(began) > recoveryTime {
			t.Fatalf("after %s it is still not so that %s", recoveryTime, what)
		}
		time.Sleep(watchInterval)
	}
	if took := time.Since(began); took > slowest {
		t.Logf("it took %s until %s", took.Round(time.Millisecond), what)
	}
}

// speak has attackers greet Raft ports as of says and then say all that does
// harm, each another thing at a time.
func speak(of func(f *field, i int) (daemon, guise, error)) func(context.Context, *field, *hostility) {
	return func(ctx context.Context, f *field, h *hostility) {
		s := f.scribe
		all := speeches()
		said := make([]int, speakers)
		h.crowd(ctx, speakers, func(ctx context.Context, i int) {
			to, g, err := of(f, i+said[i])
			if err != nil {
				h.count(err.Error())
				return
			}
			h.speak(ctx, to.raft, g.hello(), all[(i+said[i])%len(all)].of(s, g), speechLength)
			said[i]++
		})
	}
}

// comeBack starts the whole cluster anew: what was written down for good must not
// keep anybody from coming back.
func comeBack(t *testing.T, f *field) {
	f.bed.Kill()
	f.bed.StartAll()
	f.bed.WaitReady()
	for _, h := range f.honest[1:] {
		for name, data := range h.files {
			if err := h.get(t.Context(), name, data); err != nil {
				t.Errorf("%s/%s: %v", h.dir, name, err)
			}
		}
	}
}
