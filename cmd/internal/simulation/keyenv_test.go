package simulation

import (
	"strings"
	"testing"

	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

func TestTheVariablesOfAKeyHaveS3JustAfterATransfer(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		w := watchVotes(t, Server{}, Server{}, Server{})
		for range 3 {
			w.run("admin", "transfer")
			if env := w.run("admin", "key", "show", "admin", "--env"); !strings.Contains(env, "AWS_ENDPOINT_URL=") {
				t.Fatal("they lack the endpoint")
			}
		}
	})
}
