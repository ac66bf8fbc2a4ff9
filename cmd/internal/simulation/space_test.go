package simulation

import (
	"bytes"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/health"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

// Most bytes have one replica, and would still fit on the one server that has space.
func TestTheStatusJudgesTheSpaceByWhatANewFileNeeds(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		server := Server{Disks: []int64{reserve + 100<<20}}
		b := New(t, server, server, server)
		b.WaitReady()
		c := b.Client()
		upload := func(name string, options client.UploadOptions) error {
			options.Size = 1 << 20
			_, err := c.Upload(t.Context(), name, bytes.NewReader(make([]byte, options.Size)), options)
			return err
		}
		await := func(fullness, redundancy string) {
			virtual.Eventually(t, "the cluster is "+fullness, func() bool {
				status, err := admin.New(c).Status(t.Context())
				space := status.Capacity
				isFull := fullness == health.Full
				return err == nil && space.Fullness == fullness && space.Redundancy == redundancy && space.Replication == 1 &&
					status.Has(health.ClusterFull) == isFull && (space.Fits == 0) == isFull
			})
		}
		b.must(upload("/scratch", client.UploadOptions{Replication: new(1)}))
		for _, id := range b.Servers()[1:] {
			b.FillDisk(b.Dirs(id)[0], reserve)
		}
		await(health.Full, "3")
		if err := upload("/report", client.UploadOptions{}); !errors.Is(err, client.ErrNoSpace) {
			t.Errorf("a write with the defaults: %v", err)
		}
		_, err := c.SetPolicy(t.Context(), "/", client.PolicyChange{Set: map[string]string{"redundancy": "1"}, AllowWeaker: true})
		b.must(err)
		await(health.Roomy, "1")
		b.must(upload("/report", client.UploadOptions{}))
	})
}

// A mount refuses writes by this, and a lone server stores one replica where its policy asks for three.
func TestALoneServerSaysThatItIsFull(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		b := New(t, Server{Disks: []int64{reserve + 100<<20}})
		b.WaitReady()
		c := b.Client()
		b.FillDisk(b.Dirs(b.Servers()[0])[0], reserve)
		virtual.Eventually(t, "the free space of a directory is full", func() bool {
			space, err := c.Room(t.Context(), "/")
			return err == nil && space.Full
		})
	})
}

func TestAFullClusterNamesItsTrash(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		b := New(t, Server{Disks: []int64{reserve + 100<<20}})
		b.WaitReady()
		operator, ctx := b.Client(), t.Context()
		as := func(id string) *client.Client {
			config := b.ClientConfig()
			config.SecretFile, config.Credential = "", b.Key(id, "write:/")
			return b.NewClient(config)
		}
		upload := func(c *client.Client, size int64) error {
			_, err := c.Upload(ctx, "/f", bytes.NewReader(make([]byte, size)), client.UploadOptions{Size: size})
			return err
		}
		alice, bob := as("alice"), as("bob")
		b.must(errors.Join(upload(alice, 2<<20), alice.Delete(ctx, "/f", client.DeleteOptions{})))
		b.must(errors.Join(upload(bob, 1<<20), bob.Delete(ctx, "/f", client.DeleteOptions{})))
		b.FillDisk(b.Dirs(b.Servers()[0])[0], reserve)
		const shares = "trash holds 3.0 MiB (alice 2.0 MiB, bob 1.0 MiB)"
		virtual.Eventually(t, "the status names the trash", func() bool {
			status, err := admin.New(operator).Status(ctx)
			return err == nil && status.Has(health.ClusterFull) && strings.Contains(strings.Join(status.Advice, " "), shares)
		})
		if err := upload(operator, 1<<20); !errors.Is(err, client.ErrNoSpace) || !strings.Contains(err.Error(), shares+", which 'dfs trash empty --all'") {
			t.Errorf("an admin is told: %v", err)
		}
		if err := upload(bob, 100); err == nil || !strings.Contains(err.Error(), "'dfs trash empty' deletes your 1.0 MiB") || strings.Contains(err.Error(), "alice") {
			t.Errorf("a user is told: %v", err)
		}
	})
}

// TestABurstFillsUnequalServers: all uploads come between two heartbeats, and each needs the largest server.
func TestABurstFillsUnequalServers(t *testing.T) {
	const chunk, files = 4 << 20, 12
	virtual.Parallel(t, func(t *testing.T) {
		server := Server{Disks: []int64{300 << 20}}
		b := New(t, server, server, server, server)
		b.WaitReady()
		for i, chunks := range []int64{files, files / 3, files / 3, files / 3} {
			b.FillDisk(b.Dirs(b.Servers()[i])[0], reserve+chunks*chunk+chunk/2)
		}
		time.Sleep(10 * time.Second) // for the heartbeats
		c := b.Client()
		content := make([]byte, chunk)
		for i := range files {
			_, err := c.Upload(t.Context(), fmt.Sprint("/", i), bytes.NewReader(content), client.UploadOptions{Size: chunk, Replication: new(2)})
			if err != nil {
				t.Fatalf("file %d of %d: %v", i+1, files, err)
			}
		}
	})
}
