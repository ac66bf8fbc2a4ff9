package inproc_test

import (
	"context"
	"errors"
	"io"
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/test/testbed/inproc"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

// TestPatienceIsForDataNodesThatAreAway has a client wait as a mount with --hard does.
func TestPatienceIsForDataNodesThatAreAway(t *testing.T) {
	for _, redundancy := range []string{"2", "2+1"} {
		t.Run(redundancy, func(t *testing.T) {
			virtual.Parallel(t, func(t *testing.T) {
				k := runCoded(t, 3, redundancy)
				k.storeWhole("/c/a", inproc.Content(codedFile, 1))
				k.storeWhole("/c/b", inproc.Content(codedFile, 2))
				k.settled()
				patient := inproc.NewClient(t, client.Config{NameNodes: k.URLs(), Credential: k.Credential(), Patience: 24 * time.Hour})
				read := func() error {
					ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
					defer cancel()
					_, err := patient.Download(ctx, "/c/a", io.Discard, client.DownloadOptions{})
					return err
				}

				dataNodes := []dfs.NodeID{"dn1", "dn2", "dn3"}
				for _, id := range dataNodes {
					must(t, k.Stop(id))
				}
				result := make(chan error, 1)
				go func() { result <- read() }()
				time.Sleep(3 * time.Minute)
				for _, id := range dataNodes {
					must(t, k.Start(t.Context(), id))
				}
				must(t, <-result)

				k.settled()
				for _, replica := range k.filesByChunk() {
					inproc.Flip(t, replica, 1000)
				}
				for _, when := range []string{"finds the damage", "comes after the quarantine"} {
					if err := read(); !errors.Is(err, client.ErrCorrupt) {
						t.Errorf("the read that %s: %v", when, err)
					}
				}
				must(t, k.c.Delete(t.Context(), "/c", client.DeleteOptions{Recursive: true, Permanent: true})) // the end of the test reads all files
			})
		})
	}
}
