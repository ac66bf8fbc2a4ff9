package client_test

import (
	"bytes"
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/test/testbed/inproc"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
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

func TestTheSettingChunkSizeDoesNotMoveTheCutsOfDedup(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		const raised = 16 << 20
		c, ctx := draftCluster(t), t.Context()
		_, err := c.SetPolicy(ctx, "/", client.PolicyChange{Set: map[string]string{client.SettingDedup: "on"}})
		succeeds(t, err)
		data := append(inproc.Content(5<<20, 1), make([]byte, 5<<20)...) // zeros have no boundary
		cuts := func(name string) (sizes []int64) {
			layout, err := c.Layout(ctx, name)
			succeeds(t, err)
			for _, chunk := range layout.Chunks {
				sizes = append(sizes, chunk.Size)
			}
			return sizes
		}
		upload := func(name string, options client.UploadOptions) []int64 {
			_, err := c.Upload(ctx, name, bytes.NewReader(data), options)
			succeeds(t, err)
			return cuts(name)
		}
		before := upload("before", client.UploadOptions{})
		if chosen := upload("chosen", client.UploadOptions{ChunkSize: raised}); len(chosen) >= len(before) {
			t.Errorf("a chunk size that the caller has chosen gives %d, and the default %d", chosen, before)
		}
		_, err = admin.New(c).SetConfig(ctx, "chunk-size", "16MiB", false)
		succeeds(t, err)
		virtual.Eventually(t, "the client knows the setting", func() bool {
			_, err := c.Stat(ctx, "/")
			return err == nil && c.ChunkSize() == raised
		})

		draft := draftOf(t, c, "draft", nil, raised, client.NewScratch(t.TempDir(), 1<<30, 1))
		_, err = draft.WriteAt(data, 0)
		succeeds(t, err)
		succeeds(t, draft.Commit(client.Attributes{}))
		await := func(context.Context, int64) (func(), error) { return func() {}, nil }
		for name, got := range map[string][]int64{
			"a known size":    upload("known", client.UploadOptions{Size: int64(len(data))}),
			"an unknown size": upload("unknown", client.UploadOptions{}),
			"a gateway":       upload("gateway", client.UploadOptions{Size: int64(len(data)), ChunkSize: raised, AwaitBuffer: await}),
			"a mount":         cuts("draft"),
		} {
			if !slices.Equal(got, before) {
				t.Errorf("%s: the chunks have %d bytes, and had %d", name, got, before)
			}
		}
	})
}
