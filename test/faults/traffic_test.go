//go:build linux

package faults

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/test/testbed/faults"
	"github.com/dfs-go/dfs-go/test/testbed/gateways"
)

const confidential = "what nobody may overhear"

// trafficSizes are those of a chunk in a batch, of a packed one, and of one in a file.
var trafficSizes = []int{1 << 10, 40 << 10, 600 << 10}

// trafficLoad is users who write and read the confidential text, and who must never see an error.
type trafficLoad struct {
	t      *testing.T
	b      *faults.Bed
	ctx    context.Context
	users  sync.WaitGroup
	rounds []*atomic.Int64 // that each user has made
}

// add starts a user. Its round stores the content under the name, and returns what it reads back.
func (l *trafficLoad) add(user string, round func(name string, content []byte) ([]byte, error)) {
	made := new(atomic.Int64)
	l.rounds = append(l.rounds, made)
	l.users.Go(func() {
		for i := 0; l.ctx.Err() == nil; i++ {
			content := bytes.Repeat([]byte(confidential), trafficSizes[i%len(trafficSizes)]/len(confidential))
			if got, err := round(fmt.Sprint(user, i%12), content); err != nil || !bytes.Equal(got, content) {
				l.t.Errorf("%s, round %d: %d of %d bytes: %v", user, i, len(got), len(content), err)
			}
			made.Add(1)
		}
	})
}

// goOn waits until each user has begun and finished a round of each size.
func (l *trafficLoad) goOn() {
	l.t.Helper()
	var goals []int64
	for _, made := range l.rounds {
		goals = append(goals, made.Load()+int64(len(trafficSizes))+1)
	}
	for i, made := range l.rounds {
		l.b.WaitUntil("the users go on", func() bool { return made.Load() >= goals[i] })
	}
}

// expect waits until the DataNodes have followed a change, and then listens to the network.
func (l *trafficLoad) expect(when string, encrypted bool) {
	l.t.Helper()
	operator := admin.New(l.b.Client())
	l.b.WaitUntil("the DataNodes follow "+when, func() bool {
		nodes, err := operator.Nodes(l.ctx)
		return err == nil && !slices.ContainsFunc(nodes, func(n admin.Node) bool {
			return strings.HasPrefix(n.URL, "https:") != encrypted || l.refusesPlain(n.ID) != encrypted
		})
	})
	l.goOn() // a client learns from a rejection that the URLs which it has kept are outdated
	packets, size := l.b.Capture(confidential, l.goOn)
	l.t.Logf("%s: %d packets have the text, in %d bytes of traffic", when, packets, size)
	if size < int64(slices.Max(trafficSizes)) || encrypted != (packets == 0) {
		l.t.Errorf("%s: the traffic should be encrypted: %t", when, encrypted)
	}
}

func (l *trafficLoad) refusesPlain(id string) bool {
	web := &http.Client{Transport: &http.Transport{DisableKeepAlives: true}}
	response, err := web.Get(fmt.Sprintf("http://%s:%d/chunks/0000000000000001", l.b.Address(id), faults.DataNodePort))
	if err != nil {
		l.t.Fatal(err)
	}
	defer response.Body.Close()
	body, _ := io.ReadAll(response.Body) // the caller asks again
	return bytes.Contains(body, []byte("use https://"))
}

// readUncached reads all of an open file past the page cache.
func readUncached(file *os.File) ([]byte, error) {
	if err := unix.Fadvise(int(file.Fd()), 0, 0, unix.FADV_DONTNEED); err != nil {
		return nil, err
	}
	return io.ReadAll(io.NewSectionReader(file, 0, 1<<30))
}

// The mount and the command line stay those of the last release, and a file stays open throughout.
func TestAnUpgradeEncryptsTheTrafficUnderLoad(t *testing.T) {
	faults.Duration(t)
	old := faults.Earlier(t, previousRelease)
	b := faults.New(t, faults.Options{Servers: make([]faults.Server, 3), Network: faults.Namespaces, Binary: old})
	key := b.Key("alice", "write:/")
	mount, _ := b.MountWith(old, key)
	run := func(binary string, input []byte, args ...string) ([]byte, error) {
		command := b.CommandWith(binary, args...)
		var stderr bytes.Buffer
		command.Stdin, command.Stderr = bytes.NewReader(input), &stderr
		output, err := command.Output()
		if err != nil {
			return nil, fmt.Errorf("dfs %v: %w: %s", args, err, &stderr)
		}
		return output, nil
	}
	must := func(_ []byte, err error) {
		if t.Helper(); err != nil {
			t.Fatal(err)
		}
	}
	lasting := bytes.Repeat([]byte(confidential), 10_000)
	must(run(old, lasting, "put", "-", "/lasting"))
	open, err := os.Open(mount + "/lasting")
	must(nil, err)
	defer open.Close()

	ctx, stop := context.WithCancel(t.Context())
	load := &trafficLoad{t: t, b: b, ctx: ctx}
	defer load.users.Wait()
	defer stop()
	load.add("commands", func(name string, content []byte) ([]byte, error) {
		if _, err := run(old, content, "put", "--overwrite", "-", "/"+name); err != nil {
			return nil, err
		}
		return run(old, nil, "cat", "/"+name)
	})
	load.add("mount", func(name string, content []byte) ([]byte, error) {
		if got, err := readUncached(open); err != nil || !bytes.Equal(got, lasting) {
			return nil, cmp.Or(err, errors.New("the open file has other bytes"))
		}
		file, err := os.Create(mount + "/" + name)
		if err != nil {
			return nil, err
		}
		_, err = file.Write(content)
		err = errors.Join(err, file.Sync())
		got, unread := readUncached(file)
		return got, errors.Join(err, unread, file.Close())
	})

	for _, id := range b.Servers() {
		b.Stop(id)
		b.SetBinary(id, "")
		b.Start(id)
		b.WaitReady()
		load.goOn()
	}
	s3 := gateways.NewS3(b.S3URL("s2"), "alice", key).Over(b.GatewayClient()) // from here on its server stays up
	load.add("s3", func(name string, content []byte) ([]byte, error) {
		if err := s3.Do(t.Context(), "PUT", "/data/"+name, content).OK(); err != nil {
			return nil, err
		}
		response := s3.Do(t.Context(), "GET", "/data/"+name, nil)
		return []byte(response.Body), response.OK()
	})
	load.expect("before the finalization", false)
	must(run("", nil, "admin", "upgrade", "finalize"))
	load.expect("after the finalization", true)
	must(run("", nil, "admin", "config", "set", "encrypt-traffic", "false", "--yes"))
	load.expect("with the setting off", false)
	must(run("", nil, "admin", "config", "unset", "encrypt-traffic"))
	load.expect("with the setting on again", true)
}
