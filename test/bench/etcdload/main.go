// Command etcdload prints how many values of 200 bytes an etcd cluster puts, or gets linearizably,
// in a second. It uses 16 connections to the leader, which is fastest for etcd.
//
//	etcdload URL,URL,URL fill|put|get CLIENTS DURATION
package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"golang.org/x/sync/errgroup"
)

// stored is the number of keys that fill puts, and get reads.
const stored = 2000

func main() {
	if err := run(os.Args[1:]); err != nil {
		log.Fatal(err)
	}
}

func run(args []string) error {
	if len(args) != 4 {
		return errors.New("usage: etcdload URL,URL,URL fill|put|get CLIENTS DURATION")
	}
	clients, err := strconv.Atoi(args[2])
	if err != nil {
		return err
	}
	duration, err := time.ParseDuration(args[3])
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(context.Background(), duration+2*time.Minute)
	defer cancel()
	leader, err := findLeader(ctx, strings.Split(args[0], ","))
	if err != nil {
		return err
	}
	var connections [16]*clientv3.Client
	for i := range connections {
		if connections[i], err = clientv3.NewFromURL(leader); err != nil {
			return err
		}
		defer connections[i].Close()
	}
	work := func(i int64) error {
		_, err := connections[i%16].Put(ctx, fmt.Sprint("/bench/", i), strings.Repeat("x", 200))
		return err
	}
	if args[1] == "fill" {
		_, err := repeat(clients, func(i int64) bool { return i < stored }, work)
		return err
	}
	if args[1] == "get" {
		work = func(i int64) error {
			answer, err := connections[i%16].Get(ctx, fmt.Sprint("/bench/", i%stored))
			if err == nil && len(answer.Kvs) != 1 {
				return fmt.Errorf("key %d is missing", i%stored)
			}
			return err
		}
	}
	began := time.Now()
	done, err := repeat(clients, func(int64) bool { return time.Since(began) < duration }, work)
	if err != nil {
		return err
	}
	fmt.Println(float64(done) / time.Since(began).Seconds())
	return nil
}

func findLeader(ctx context.Context, urls []string) (string, error) {
	c, err := clientv3.NewFromURLs(urls)
	if err != nil {
		return "", err
	}
	defer c.Close()
	for i := 0; ctx.Err() == nil; i++ {
		status, err := c.Status(ctx, urls[i%len(urls)])
		if err == nil && status.Leader == status.Header.MemberId {
			return urls[i%len(urls)], nil
		}
		time.Sleep(20 * time.Millisecond)
	}
	return "", errors.New("etcd has no leader")
}

func repeat(clients int, more func(i int64) bool, work func(i int64) error) (int64, error) {
	var group errgroup.Group
	var next, done atomic.Int64
	for range clients {
		group.Go(func() error {
			for i := next.Add(1) - 1; more(i); i = next.Add(1) - 1 {
				if err := work(i); err != nil {
					return err
				}
				done.Add(1)
			}
			return nil
		})
	}
	err := group.Wait()
	return done.Load(), err
}
