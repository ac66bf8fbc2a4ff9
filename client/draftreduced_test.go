package client_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/internal/testbed/inproc"
	"github.com/dfs-go/dfs-go/internal/testbed/virtual"
)

func TestDraftsAreCutByContent(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		const chunk = 128 << 10
		c, ctx := draftCluster(t), t.Context()
		_, err := c.SetPolicy(ctx, "/", client.PolicyChange{Set: map[string]string{client.SettingCompression: "zstd", client.SettingDedup: "on"}})
		succeeds(t, err)
		session, err := c.NewSession(ctx, time.Hour)
		succeeds(t, err)
		data := fmt.Appendf(inproc.Content(3*chunk, 1), "%x", inproc.Content(2*chunk, 2)) // the second half compresses
		store(t, c, "put", data, client.UploadOptions{ChunkSize: chunk})
		put, err := c.Layout(ctx, "put")
		succeeds(t, err)
		for _, shared := range []bool{false, true} {
			for wantNew, inserted := range []string{"", "shifted"} {
				m := &draftModel{Rand: rand.New(rand.NewPCG(1, uint64(wantNew))), t: t, c: c, name: fmt.Sprint(inserted, shared), chunk: chunk, shared: shared}
				scratch := client.NewScratch(t.TempDir(), 1<<30, 1)
				if m.d = draftOf(t, c, m.name, nil, chunk, scratch); shared {
					m.d = sharedDraft(t, c, m.name, scratch)
				}
				for piece := range slices.Chunk(append([]byte(inserted), data...), 30_000) {
					m.write(len(m.content), piece)
				}
				m.read(1, len(m.content))
				m.commit()
				written, err := c.Layout(ctx, m.name)
				succeeds(t, err)
				fresh := make(map[string]bool)
				for _, own := range written.Chunks {
					fresh[own.ID] = true
				}
				for _, known := range put.Chunks {
					delete(fresh, known.ID)
				}
				if len(fresh) != wantNew {
					t.Errorf("%s: %d of %d chunks are new, want %d", m.name, len(fresh), len(written.Chunks), wantNew)
				}
				succeeds(t, m.d.Pin(session))
				for range 40 {
					m.step()
				}
				m.commit()
			}
		}
	})
}
