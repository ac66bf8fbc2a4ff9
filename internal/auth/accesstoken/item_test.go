package accesstoken_test

import (
	"testing"

	"github.com/dfs-go/dfs-go/internal/auth/accesstoken"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

func TestProofIsForOneItem(t *testing.T) {
	mint := mintOf(1, 5)
	ring, data, long := accesstoken.Ring{Keys: mint.Keys("dn1"), Epoch: 5}, []byte("data"), []byte("longer")
	held := mint.AccessToken("dn1", accesstoken.Scope{Operation: accesstoken.Write, Chunk: 7, MaxSize: 4})
	proof := accesstoken.Prove(held, accesstoken.Digest(data))
	if err := ring.CheckItem(proof, accesstoken.Write, 7, data); err != nil {
		t.Fatal(err)
	}
	for name, err := range map[string]error{
		"no proof":       ring.CheckItem("", accesstoken.Write, 7, data),
		"other bytes":    ring.CheckItem(proof, accesstoken.Write, 7, []byte("date")),
		"another chunk":  ring.CheckItem(proof, accesstoken.Write, 8, data),
		"a read":         ring.CheckItem(proof, accesstoken.Read, 7, nil),
		"too many bytes": ring.CheckItem(accesstoken.Prove(held, accesstoken.Digest(long)), accesstoken.Write, 7, long),
		"another node":   accesstoken.Ring{Keys: mint.Keys("dn2"), Epoch: 5}.CheckItem(proof, accesstoken.Write, 7, data),
		"a later epoch":  accesstoken.Ring{Keys: ring.Keys, Epoch: 7}.CheckItem(proof, accesstoken.Write, 7, data),
	} {
		if dfs.CodeOf(err) != dfs.Unauthenticated {
			t.Errorf("%s is let in: %v", name, err)
		}
	}
}
