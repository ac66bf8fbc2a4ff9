// Load is the application that goes on working while a drill of scripts/drills is played:
// one client that lives as long as the task, writes files, and reads them again.
//
//	DFS_NAMENODES=https://host1:8000,... DFS_KEY=dfs-key-1-... load NAME
//
// It writes /load/NAME-1, /load/NAME-2, ... and appends a line for each call to a file in
// the working directory:
//
//	stored   the SHA-256 and the name of a file that was acknowledged, as sha256sum -c reads it
//	read     the name of a file that was read, and had the bytes that were written
//	failed   "write" or "read", the name, and the error
//
// It repeats no call: what the library does not hide is a failure. SIGTERM ends it with exit
// code 0 when the calls under way are over. Wrong bytes end it with exit code 1.
package main

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"log"
	"math/rand/v2"
	"os"
	"os/signal"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/dfs-go/dfs-go/client"
)

const (
	pause     = 100 * time.Millisecond // between two writes, and between two reads
	chunkSize = 96 << 10
)

type load struct {
	client *client.Client
	prefix string

	mu     sync.Mutex
	stored []int // the numbers of the files that were acknowledged
}

func main() {
	if len(os.Args) != 2 {
		log.Fatal("usage: load NAME")
	}
	c, err := client.New(client.Config{NameNodes: strings.Split(os.Getenv("DFS_NAMENODES"), ","), Credential: os.Getenv("DFS_KEY")})
	if err != nil {
		log.Fatal(err)
	}
	defer c.Close()
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	l := &load{client: c, prefix: os.Args[1]}
	var both sync.WaitGroup // apart, so that reads go on while a write waits
	both.Go(func() { repeat(ctx, l.write) })
	both.Go(func() { repeat(ctx, l.read) })
	both.Wait()
}

// repeat calls until ctx ends, which interrupts no call.
func repeat(ctx context.Context, call func(ctx context.Context, round int) error) {
	for round := 1; ctx.Err() == nil; round++ {
		if err := call(context.WithoutCancel(ctx), round); err != nil {
			log.Fatal(err)
		}
		time.Sleep(pause)
	}
}

// file makes up a file. Its size takes it, in turn, each way that a file can go: in a
// batch, into a segment, and as several chunks through a pipeline.
func (l *load) file(number int) (name string, content []byte) {
	name = fmt.Sprintf("%s-%d", l.prefix, number)
	size := [...]int{chunkSize + 1000, 100, 20 << 10}[number%3]
	return name, bytes.Repeat([]byte(name+"\n"), size/(len(name)+1))
}

func (l *load) write(ctx context.Context, number int) error {
	name, content := l.file(number)
	options := client.UploadOptions{Size: int64(len(content))}
	if len(content) > chunkSize {
		options.ChunkSize = chunkSize
	}
	if _, err := l.client.Upload(ctx, "/load/"+name, bytes.NewReader(content), options); err != nil {
		return record("failed", "write %s: %v", name, err)
	}
	l.mu.Lock()
	l.stored = append(l.stored, number)
	l.mu.Unlock()
	return record("stored", "%x  %s", sha256.Sum256(content), name)
}

// read reads the newest file and any other in turn.
func (l *load) read(ctx context.Context, round int) error {
	l.mu.Lock()
	stored := l.stored
	l.mu.Unlock()
	if len(stored) == 0 {
		return nil
	}
	number := stored[len(stored)-1]
	if round%2 == 0 {
		number = stored[rand.IntN(len(stored))]
	}
	name, want := l.file(number)
	var got bytes.Buffer
	if _, err := l.client.Download(ctx, "/load/"+name, &got, client.DownloadOptions{}); err != nil {
		return record("failed", "read %s: %v", name, err)
	}
	if !bytes.Equal(got.Bytes(), want) {
		return fmt.Errorf("%s was read without an error, and its %d bytes are not the %d that were written", name, got.Len(), len(want))
	}
	return record("read", "%s", name)
}

// record appends a line to a file.
func record(name, format string, args ...any) error {
	file, err := os.OpenFile(name, os.O_WRONLY|os.O_APPEND|os.O_CREATE, 0o644)
	if err != nil {
		return err
	}
	_, err = fmt.Fprintf(file, format+"\n", args...)
	return errors.Join(err, file.Close())
}
