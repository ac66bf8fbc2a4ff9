package simulation

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/dfs-go/dfs-go/test/testbed/gateways"
	"github.com/dfs-go/dfs-go/test/testbed/memnet"
	"github.com/dfs-go/dfs-go/test/testbed/scenario"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

// In virtual time no processor and no link is ever full. So if many streams take much longer than
// one, they wait for each other at some fixed limit.
func TestTheRateGrowsWithTheStreams(t *testing.T) {
	for _, test := range []struct{ streams, size int }{{48, 200 << 10}, {8, 5 << 20}} {
		t.Run(fmt.Sprint(test.streams, "x", test.size), func(t *testing.T) {
			virtual.Parallel(t, func(t *testing.T) {
				b := newScenarioBed(t, Server{}, make([]scenario.Machine, 3))
				content := make([]byte, test.size)
				rand.Read(content)
				transfers := transfersOf(b, content)
				b.Net.Delay(memnet.Any, memnet.Any, time.Millisecond)
				for _, transfer := range transfers {
					b.timeOf(transfer.do, "warm", 1)
					alone := b.timeOf(transfer.do, "alone", 1)
					together := b.timeOf(transfer.do, "together", test.streams)
					t.Logf("%s: one takes %s, and %d take %s", transfer.name, alone, test.streams, together)
					if together > 3*alone {
						t.Errorf("%s: the streams wait for each other", transfer.name)
					}
				}
			})
		})
	}
}

// transfer moves one file of the bucket "data".
type transfer struct {
	name string
	do   func(file string) error
}

// transfersOf returns transfers of which each reader finds what the writer before it has stored.
func transfersOf(b *scenarioBed, content []byte) []transfer {
	ctx, key := b.t.Context(), b.Key("alice", "admin")
	dial := func(ctx context.Context, _, address string) (net.Conn, error) { return b.Dial(ctx, address) }
	s3 := gateways.NewS3("http://"+b.Address("s2", S3Port), "alice", key)
	s3.Over(&http.Client{Transport: &http.Transport{DialContext: dial}})
	b.t.Cleanup(s3.Close)
	m, _ := b.Mount(key, scenario.MountOptions{Root: "/s3/data"})
	compare := func(got []byte, err error) error {
		if err == nil && !bytes.Equal(got, content) {
			return fmt.Errorf("%d bytes were read, and they are wrong", len(got))
		}
		return err
	}
	return []transfer{
		{"PUT", func(file string) error { return s3.Do(ctx, "PUT", "/data/"+file, content).OK() }},
		{"GET", func(file string) error {
			response := s3.Do(ctx, "GET", "/data/"+file, nil)
			return compare(response.Body, response.OK())
		}},
		{"write on a mount", func(file string) error {
			f, err := m.OpenFile("/m"+file, os.O_CREATE|os.O_WRONLY)
			if err != nil {
				return err
			}
			_, err = f.Write(content)
			return cmp.Or(err, f.Sync(), f.Close())
		}},
		{"read on a mount", func(file string) error {
			f, err := m.OpenFile("/"+file, os.O_RDONLY)
			if err != nil {
				return err
			}
			return cmp.Or(compare(io.ReadAll(f)), f.Close())
		}},
	}
}

// timeOf runs a transfer for so many files at once.
func (b *Bed) timeOf(do func(file string) error, prefix string, files int) time.Duration {
	var group errgroup.Group
	began := time.Now()
	for i := range files {
		group.Go(func() error { return do(fmt.Sprint(prefix, i)) })
	}
	b.must(group.Wait())
	return time.Since(began)
}
