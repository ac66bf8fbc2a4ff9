package accesstoken_test

import (
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/dfs-go/dfs-go/internal/auth/accesstoken"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
)

func TestAVoucherIsForOneChunkAtOneDataNode(t *testing.T) {
	mint := mintOf(1, 5)
	shown := func(targets []protocol.Target) string {
		r := httptest.NewRequest(http.MethodGet, "/chunks/7", nil)
		accesstoken.Sign(r, targets[0].Ticket, nil)
		if _, err := (accesstoken.Ring{Keys: mint.Keys("dn1"), Epoch: 5}).Check(r, accesstoken.Read, 7); err != nil {
			t.Fatal(err)
		}
		return accesstoken.Voucher(r.Header)
	}
	dn1 := []protocol.Target{{ID: "dn1"}}
	voucher, plain := shown(mint.Decoders(dn1, 7)), shown(mint.Targets(dn1, accesstoken.Scope{Operation: accesstoken.Read, Chunk: 7}))
	for _, c := range []struct {
		voucher string
		epoch   uint64
		node    dfs.NodeID
		chunk   dfs.ChunkID
		valid   bool
	}{
		{voucher, 5, "dn1", 7, true}, {voucher, 6, "dn1", 7, true}, {voucher, 7, "dn1", 7, false},
		{voucher, 5, "dn2", 7, false}, {voucher, 5, "dn1", 8, false}, {plain, 5, "dn1", 7, false}, {"", 5, "dn1", 7, false},
	} {
		if err := mintOf(1, c.epoch).CheckVoucher(c.voucher, c.node, c.chunk); (err == nil) != c.valid {
			t.Errorf("%+v: %v", c, err)
		}
	}
}
