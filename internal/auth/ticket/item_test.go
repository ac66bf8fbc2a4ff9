package ticket_test

import (
	"testing"

	"github.com/dfs-go/dfs-go/internal/auth/ticket"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

func TestProofIsForOneItem(t *testing.T) {
	mint := mintOf(1, 5)
	ring, data, long := ticket.Ring{Keys: mint.Keys("dn1"), Epoch: 5}, []byte("data"), []byte("longer")
	held := mint.Ticket("dn1", ticket.Scope{Operation: ticket.Write, Chunk: 7, MaxSize: 4})
	proof := ticket.Prove(held, ticket.Digest(data))
	if err := ring.CheckItem(proof, ticket.Write, 7, data); err != nil {
		t.Fatal(err)
	}
	for name, err := range map[string]error{
		"no proof":       ring.CheckItem("", ticket.Write, 7, data),
		"other bytes":    ring.CheckItem(proof, ticket.Write, 7, []byte("date")),
		"another chunk":  ring.CheckItem(proof, ticket.Write, 8, data),
		"a read":         ring.CheckItem(proof, ticket.Read, 7, nil),
		"too many bytes": ring.CheckItem(ticket.Prove(held, ticket.Digest(long)), ticket.Write, 7, long),
		"another node":   ticket.Ring{Keys: mint.Keys("dn2"), Epoch: 5}.CheckItem(proof, ticket.Write, 7, data),
		"a later epoch":  ticket.Ring{Keys: ring.Keys, Epoch: 7}.CheckItem(proof, ticket.Write, 7, data),
	} {
		if dfs.CodeOf(err) != dfs.Unauthenticated {
			t.Errorf("%s is let in: %v", name, err)
		}
	}
}
