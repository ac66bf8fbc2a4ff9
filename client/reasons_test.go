package client_test

import (
	"fmt"
	"strings"
	"sync"
	"testing"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/test/testbed/inproc"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

func TestAHiddenPathHasNoReasonWhetherItExistsOrNot(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		cluster, operator := inproc.Run(t, 1, 1)
		succeeds(t, operator.MkdirAll(t.Context(), "/mine"))
		succeeds(t, operator.MkdirAll(t.Context(), "/other/there"))
		user := inproc.ClientWith(t, cluster, inproc.NewKey(t, operator, "user", "write:/mine", "read:/mine"))
		ask := func() {
			for name, want := range map[string]dfs.Reason{"/mine/missing": dfs.Absent, "/other/there": "", "/other/missing": ""} {
				if _, err := user.Stat(t.Context(), name); dfs.CodeOf(err) != dfs.NotFound || dfs.ReasonOf(err) != want {
					t.Errorf("%s: %v has the reason %q, want %q", name, err, dfs.ReasonOf(err), want)
				}
			}
		}
		ask()
		var batched sync.WaitGroup
		for range 32 {
			batched.Go(ask)
		}
		batched.Wait()
	})
}

func TestAFullQuotaHasDetails(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		_, c := inproc.Run(t, 1, 2)
		succeeds(t, c.MkdirAll(t.Context(), "/q"))
		succeeds(t, c.SetQuota(t.Context(), "/q", client.Quota{Bytes: 3}))
		_, refused := c.Upload(t.Context(), "/q/f", strings.NewReader("hello"), client.UploadOptions{})
		want := client.QuotaExcess{Dir: "/q", Unit: "bytes", Limit: 3, Needed: 5}
		for name, err := range map[string]error{
			"write":     refused,
			"preflight": c.Preflight(t.Context()).Put("/q/f", client.Amount{Bytes: 5, Files: 1}, false),
		} {
			if got, ok := client.QuotaExcessOf(fmt.Errorf("wrapped: %w", err)); !ok || got != want {
				t.Errorf("%s: %v has %+v, want %+v", name, err, got, want)
			}
		}
	})
}
