package cli_test

import (
	"io"
	"net/http"
	"testing"

	"github.com/dfs-go/dfs-go/cmd/internal/cli"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/test/testbed/port"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

// TestForgetAsksAndSays: what is sent, and what is printed when it was done. The
// NameNode is played; what a real one does is tested with it.
func TestForgetAsksAndSays(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		var asked string
		server := port.Serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			body, _ := io.ReadAll(r.Body) // an empty one is seen below
			asked = r.Method + " " + r.URL.Path + " " + string(body)
			w.Header().Set(protocol.HeaderNodeID, "nn1")
			w.Header().Set(protocol.HeaderAppliedIndex, "1")
			protocol.WriteJSON(w, http.StatusOK, protocol.Empty{})
		}))
		for _, test := range []struct {
			args       []string
			asks, says string
		}{
			{[]string{"admin", "forget", "dn2"}, `{"id":"dn2"}`, "dn2 is forgotten\n"},
			{[]string{"admin", "forget", "dn2", "--yes-i-lose", "3"}, `{"id":"dn2","lose":3}`, "dn2 is forgotten, and with it 3 chunks that no other DataNode had\n"},
			{[]string{"admin", "forget", "--yes-i-lose=0", "dn2"}, `{"id":"dn2","lose":0}`, "dn2 is forgotten\n"},
			{[]string{"--json", "admin", "forget", "--yes-i-lose=1", "dn2"}, `{"id":"dn2","lose":1}`, "{\n  \"id\": \"dn2\",\n  \"lose\": 1,\n  \"changed\": true\n}\n"},
		} {
			got := run(t, cli.Main, "", append([]string{"--namenodes", server.URL}, test.args...)...)
			if got.code != 0 || got.out != test.says || asked != "POST /nodes/forget "+test.asks {
				t.Errorf("%q asked %s and said %q, %q; want %s and %q", test.args, asked, got.out, got.errors, test.asks, test.says)
			}
		}
	})
}

func TestForgetRefusals(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		s := newCluster(t, 1, 1)
		s.fails("there is no DataNode dn9", "admin", "forget", "dn9")
		s.fails("DataNode dn1 is up: stop it first", "admin", "forget", "dn1")
		s.misused("cannot be -1", "admin", "forget", "--yes-i-lose", "-1", "dn1")
		if got := s.run("admin", "forget", "--yes-i-lose", "all", "dn1"); got.code != 2 {
			t.Errorf("exit %d, %q", got.code, got.errors)
		}
	})
}
