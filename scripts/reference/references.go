package main

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
)

// load is an operation on so many bytes that workers repeat, for some seconds or
// count times, after some that do not count.
type load struct{ workers, bytes, seconds, count, before int64 }

// repeat carries it out and says how it went. Operations are numbered from 0. The
// first error ends it: a reference must not fail.
func (l load) repeat(ctx context.Context, work func(ctx context.Context, i int64) error) (result, error) {
	if l.before > 0 {
		if _, err := (load{workers: l.workers, count: l.before}).repeat(ctx, work); err != nil {
			return nil, err
		}
	}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	began := time.Now()
	deadline := began.Add(time.Duration(l.seconds) * time.Second)
	var next, done atomic.Int64
	next.Store(l.before)
	var all sync.WaitGroup
	for range l.workers {
		all.Go(func() {
			for ctx.Err() == nil && (l.seconds == 0 || time.Now().Before(deadline)) {
				i := next.Add(1) - 1
				if l.count > 0 && i >= l.before+l.count {
					return
				}
				if err := work(ctx, i); err != nil {
					cancel(err)
					return
				}
				done.Add(1)
			}
		})
	}
	all.Wait()
	seconds, operations := time.Since(began).Seconds(), float64(done.Load())
	return result{"seconds": seconds, "operations": operations, "operations_per_second": operations / seconds, "bytes_per_second": operations * float64(l.bytes) / seconds}, context.Cause(ctx)
}

// rawFiles writes files of size bytes at once, each with fsync. Bytes count once
// for each three: they stand for replicas.
func rawFiles(files, size int64) reference {
	return func(ctx context.Context, dir string, _ results) (result, error) {
		data := random(8 * mib)
		return load{workers: min(files, 16), count: files, bytes: size / 3}.repeat(ctx, func(_ context.Context, i int64) error {
			return writeFile(filepath.Join(dir, fmt.Sprint(i)), data, size)
		})
	}
}

// rawSmall makes files durable in three directories, one after the other: create,
// write, fsync, rename, fsync of the directory.
func rawSmall(l load) reference {
	return func(ctx context.Context, top string, _ results) (result, error) {
		data := random(l.bytes)
		var dirs [3]*os.File
		for i := range dirs {
			name, err := os.MkdirTemp(top, "")
			if err != nil {
				return nil, err
			}
			if dirs[i], err = os.Open(name); err != nil {
				return nil, err
			}
			defer dirs[i].Close() // only synced
		}
		return l.repeat(ctx, func(_ context.Context, i int64) (err error) {
			for _, dir := range dirs {
				name := filepath.Join(dir.Name(), fmt.Sprint(i))
				err = errors.Join(err, writeFile(name+".tmp", data, l.bytes), os.Rename(name+".tmp", name), dir.Sync())
			}
			return err
		})
	}
}

// rawCopy copies as many bytes as were lost with a DataNode, from files that are in
// the page cache to new ones, each with fsync, by two at once.
func rawCopy(ctx context.Context, dir string, ours results) (result, error) {
	files := max(int64(ours.value("recover", "bytes", "MiB"))/4, 1) // as large as chunks
	data := random(4 * mib)
	return load{workers: 2, bytes: 4 * mib, before: files, count: files}.repeat(ctx, func(_ context.Context, i int64) error {
		name := filepath.Join(dir, fmt.Sprint(i))
		if i < files {
			return writeFile(name, data, 4*mib)
		}
		in, err := os.Open(filepath.Join(dir, fmt.Sprint(i-files)))
		if err != nil {
			return err
		}
		defer in.Close() // only read from
		return durable(name, func(out *os.File) error {
			// Not io.Copy, with which some file systems only share the blocks.
			_, err := io.CopyBuffer(struct{ io.Writer }{out}, struct{ io.Reader }{in}, make([]byte, mib))
			return err
		})
	})
}

func random(size int64) []byte {
	data := make([]byte, size)
	rand.Read(data) // never fails
	return data
}

// writeFile writes size bytes, made of data, and fsyncs.
func writeFile(name string, data []byte, size int64) error {
	return durable(name, func(f *os.File) (err error) {
		for left := size; left > 0 && err == nil; left -= int64(len(data)) {
			_, err = f.Write(data[:min(left, int64(len(data)))])
		}
		return err
	})
}

// durable makes a file, and fsyncs what fill has written.
func durable(name string, fill func(*os.File) error) error {
	f, err := os.Create(name)
	if err != nil {
		return err
	}
	if err = fill(f); err == nil {
		err = f.Sync()
	}
	return errors.Join(err, f.Close())
}

const nginxConfiguration = `user root; # who may read the files; ignored unless we are root
worker_processes auto; events { worker_connections 2048; }
pid %[1]s/nginx.pid; error_log %[1]s/error.log warn;
http {
  access_log off; sendfile on; tcp_nopush on; keepalive_requests 1000000000;
  client_body_temp_path %[1]s/tmp; proxy_temp_path %[1]s/tmp; fastcgi_temp_path %[1]s/tmp; uwsgi_temp_path %[1]s/tmp; scgi_temp_path %[1]s/tmp;
  server { listen 127.0.0.1:%[2]d; root %[1]s; }
}
`

// nginx serves so many files from the same disk. Each is read once before it counts.
func nginx(port, files int64, l load) reference {
	return func(ctx context.Context, dir string, _ results) (result, error) {
		name := filepath.Join(dir, "nginx.conf")
		if err := os.WriteFile(name, fmt.Appendf(nil, nginxConfiguration, dir, port), 0o644); err != nil {
			return nil, err
		}
		if err := exec.CommandContext(ctx, "nginx", "-c", name).Run(); err != nil { // returns when it serves
			return nil, err
		}
		defer exec.Command("nginx", "-c", name, "-s", "stop").Run() // bench.sh ends what is left
		if _, err := rawFiles(files, l.bytes)(ctx, dir, nil); err != nil {
			return nil, err
		}
		return readAll(ctx, fmt.Sprintf("http://127.0.0.1:%d/", port), files, l)
	}
}

// readAll reads files over as many connections as there are workers.
func readAll(ctx context.Context, url string, files int64, l load) (result, error) {
	client := &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: 1024, DisableCompression: true, ReadBufferSize: 64 << 10}}
	defer client.CloseIdleConnections()
	l.before = files
	return l.repeat(ctx, func(ctx context.Context, i int64) error {
		request, err := http.NewRequestWithContext(ctx, http.MethodGet, url+fmt.Sprint(i%files), nil)
		if err != nil {
			return err
		}
		response, err := client.Do(request)
		if err != nil {
			return err
		}
		defer response.Body.Close() // only read from
		// io.Discard alone takes 8 KiB at a time.
		arrived, err := io.CopyBuffer(struct{ io.Writer }{io.Discard}, response.Body, make([]byte, min(max(l.bytes, 512), 256<<10)))
		if err == nil && (response.StatusCode != http.StatusOK || arrived != l.bytes) {
			err = fmt.Errorf("%s: %s, %d of %d bytes", request.URL, response.Status, arrived, l.bytes)
		}
		return err
	})
}

// etcdGroup is three members, as durable as etcd is by default.
const etcdGroup = `exec &>../etcd.log
url() { echo "http://127.0.0.1:$((%[1]d + $1))"; }
for i in 0 1 2; do
  etcd --name e$i --data-dir e$i --log-level error --initial-cluster "e0=$(url 10),e1=$(url 11),e2=$(url 12)" \
    --listen-client-urls "$(url $i)" --advertise-client-urls "$(url $i)" --listen-peer-urls "$(url 1$i)" --initial-advertise-peer-urls "$(url 1$i)" &
done
trap 'kill $(jobs -p)' TERM
wait
wait`

// etcd lets clients put 200 bytes, or get them linearizably, over 16 connections to
// the leader: that is fastest for etcd, and how its own benchmark does it.
func etcd(port, clients, seconds int64, get bool) reference {
	return func(ctx context.Context, dir string, _ results) (result, error) {
		if _, err := exec.LookPath("etcd"); err != nil {
			return nil, err
		}
		ctx, stop := context.WithCancel(ctx)
		members := shell(ctx, dir, fmt.Sprintf(etcdGroup, port))
		err := members.Start()
		defer members.Wait()
		defer stop()
		if err != nil {
			return nil, err
		}
		var connections [16]*clientv3.Client
		for i := range connections {
			if connections[i], err = clientv3.New(clientv3.Config{Endpoints: []string{fmt.Sprintf("http://127.0.0.1:%d", port)}, Logger: zap.NewNop()}); err != nil {
				return nil, err
			}
			defer connections[i].Close()
		}
		if err := useLeader(ctx, port, connections[:]); err != nil {
			return nil, err
		}
		const stored = 2000 // before anything counts
		return load{workers: clients, seconds: seconds, before: stored}.repeat(ctx, func(ctx context.Context, i int64) error {
			if i < stored || !get {
				_, err := connections[i%16].Put(ctx, fmt.Sprint("/bench/", i), strings.Repeat("x", 200))
				return err
			}
			answer, err := connections[i%16].Get(ctx, fmt.Sprint("/bench/", i%stored))
			if err == nil && len(answer.Kvs) != 1 {
				err = fmt.Errorf("etcd has lost key %d", i%stored)
			}
			return err
		})
	}
}

// useLeader waits for a leader, and has all connections go to it.
func useLeader(ctx context.Context, port int64, connections []*clientv3.Client) error {
	for i := range int64(3000) { // a minute at least
		url := fmt.Sprintf("http://127.0.0.1:%d", port+i%3)
		ask, cancel := context.WithTimeout(ctx, time.Second)
		status, err := connections[0].Status(ask, url)
		cancel()
		if err == nil && status.Leader == status.Header.MemberId {
			for _, c := range connections {
				c.SetEndpoints(url)
			}
			return nil
		}
		time.Sleep(20 * time.Millisecond)
	}
	return errors.New("etcd has no leader, or has ended")
}

// seaweedRun starts a master and three volume servers, lets them make their volumes, and prints
// the files a second and the failures of SeaweedFS's own benchmark.
const seaweedRun = `exec 2>../weed.log
trap 'kill -9 $(jobs -p); wait' EXIT
master=127.0.0.1:%[1]d
"$WEED" -logtostderr master -ip 127.0.0.1 -port %[1]d -mdir . -peers none >&2 &
for i in 1 2 3; do
  mkdir v$i
  "$WEED" -logtostderr volume -ip 127.0.0.1 -port $((%[1]d + i)) -dir v$i -mserver $master >&2 &
done
for i in {1..300}; do curl -fsm 5 "$master/dir/assign?replication=002&collection=benchmark" | grep -q fid && break; sleep 0.2; done
put() { timeout 600 "$WEED" benchmark -master $master -replication 002 -c 16 -size 4096 -writeOnly -list list -n $1; }
put 1000 >&2
put %[2]d | tee -a ../weed.log | awk '/^Failed requests/ { failed = $3 } /^Requests per second/ { print $4, failed }'`

// seaweed stores small files in the SeaweedFS whose binary $WEED names.
func seaweed(port, files int64) reference {
	return func(ctx context.Context, dir string, _ results) (result, error) {
		if os.Getenv("WEED") == "" {
			return nil, exec.ErrNotFound
		}
		out, err := shell(ctx, dir, fmt.Sprintf(seaweedRun, port, files)).Output()
		var rate, failed float64
		if _, unread := fmt.Sscan(string(out), &rate, &failed); unread != nil || failed > 0 {
			return nil, errors.Join(err, errors.New("it has failed; see weed.log"))
		}
		return result{"operations_per_second": rate}, err
	}
}
