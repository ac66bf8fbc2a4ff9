package main

import (
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"time"
)

// cluster is a quorum of DFS-Go, of this or an earlier revision, which its own
// scripts/quorum.sh starts and stops.
type cluster struct {
	root   string // of the checkout
	home   string
	port   int64
	data   int    // DataNodes
	secure string // SECURE of scripts/quorum.sh; "" for an open cluster
}

// run carries out a line of shell in the checkout, as one would by hand. It
// returns what is printed, and the resident bytes of the largest process.
func (c *cluster) run(ctx context.Context, line string) (out string, peak float64, err error) {
	cmd := shell(ctx, c.root, line)
	cmd.Env = append(os.Environ(), "PATH="+c.home+":"+os.Getenv("PATH"), "NAMENODES=3", "DFS_PATIENCE=120", "DFS_HOME="+c.home, fmt.Sprint("DATANODES=", c.data),
		fmt.Sprint("DFS_RAFT_BASE=", c.port), fmt.Sprint("DFS_HTTP_BASE=", c.port+20), fmt.Sprint("DFS_DATA_BASE=", c.port+40),
		fmt.Sprintf("DFS_NAMENODES=http://localhost:%d,http://localhost:%d,http://localhost:%d", c.port+20, c.port+21, c.port+22))
	cmd.Env = append(cmd.Env, "SECURE="+c.secure)
	if c.secure != "" {
		cmd.Env = append(cmd.Env, "DFS_SECRET_FILE="+filepath.Join(c.home, "secret"), "DFS_KEY_FILE="+filepath.Join(c.home, "key"))
	}
	var complaints strings.Builder
	cmd.Stderr = &complaints
	text, err := cmd.Output()
	if err != nil {
		return "", 0, fmt.Errorf("%s: %w: %s", line, err, strings.TrimSpace(complaints.String()))
	}
	return string(text), float64(cmd.ProcessState.SysUsage().(*syscall.Rusage).Maxrss * kib), nil
}

// shell prepares a line that ends with the context, or with us, and with it all
// that it has started. In a group of its own, so that Ctrl-C reaches us alone.
func shell(ctx context.Context, dir, line string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, "bash", "-o", "pipefail", "-c", line)
	cmd.Dir = dir
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGTERM}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGTERM) }
	cmd.WaitDelay = time.Minute
	return cmd
}

// fresh ends all nodes, removes what they have kept, except the logs, and starts
// empty ones: none for 0 DataNodes.
func (c *cluster) fresh(ctx context.Context, dataNodes int) error {
	c.data = max(dataNodes, 1)
	line := `mkdir -p "$DFS_HOME" && scripts/quorum.sh stop && rm -rf "$DFS_HOME"/{[dn]n?,secret}`
	if dataNodes > 0 {
		line += " && scripts/quorum.sh start"
	}
	if dataNodes > 0 && c.secure != "" { // users have keys, which cost more than the operator's certificate
		line += ` && dfs --secret-file "$DFS_SECRET_FILE" admin key new bench --grant admin >"$DFS_HOME"/key`
	}
	_, _, err := c.run(ctx, line)
	return err
}

// bench measures by a line of shell that prints results, as 'dfs --json bench' does.
// What fails of a load is an error, except that of a fault.
func bench(format string, values ...any) measure {
	return func(ctx context.Context, c *cluster) (all results, err error) {
		out, _, err := c.run(ctx, fmt.Sprintf(format, values...))
		for d := json.NewDecoder(strings.NewReader(out)); err == nil && d.More(); {
			var some results
			err = d.Decode(&some)
			all = append(all, some...)
		}
		for _, r := range all {
			if n, _ := r["errors"].(float64); n > 0 && !strings.HasPrefix(fmt.Sprint(r["name"]), "load") {
				err = fmt.Errorf("%v: %v operations failed, the first: %v", r["name"], n, r["first_error"])
			}
		}
		return all, err
	}
}

// filesInMemory is the namespace in the memory of one NameNode. A benchmark of Go
// makes it, without a cluster, with snapshots on the disk that is measured.
func filesInMemory(files int64) measure {
	return bench(`DFS_BENCH_FILES=%d TMPDIR=$DFS_HOME go test -run '^$' -bench '^BenchmarkNamespace$' -benchtime 1x -timeout 60m ./cmd/internal/bench |
		awk '/^Benchmark/ { printf "[{\"name\": \"files\""; for (i = 3; i < NF; i += 2) printf ", \"%%s\": %%s", $(i + 1), $i; print "}]" }'`, files)
}

// clientMemory weighs an upload and a download.
func clientMemory(size int64) measure {
	return func(ctx context.Context, c *cluster) (results, error) {
		_, upload, err := c.run(ctx, fmt.Sprintf("head -c %d /dev/zero | dfs upload --no-progress - /memory", size))
		if err != nil {
			return nil, err
		}
		_, download, err := c.run(ctx, fmt.Sprintf("[[ $(dfs download --no-progress /memory - | wc -c) == %d ]]", size))
		return results{{"name": "upload", "peak": upload}, {"name": "download", "peak": download}}, err
	}
}

// chunksAtStart starts a DataNode on a directory with so many chunks. It needs no
// NameNode for that: what it holds it finds out alone. All sides take the same files, since
// their places on the disk and in its caches count for more than the code does.
func chunksAtStart(chunks int64) measure {
	made := false
	return func(ctx context.Context, c *cluster) (results, error) {
		if err := c.fresh(ctx, 0); err != nil {
			return nil, err
		}
		if _, err := c.startWith(ctx, 0); err != nil { // makes the directory ready
			return nil, err
		}
		dir, files := filepath.Join(c.home, "dn1", "chunks"), filepath.Join(c.home, "..", "chunks")
		take := `rm -rf "$DFS_HOME"/../chunks`
		if made {
			take = `rm -r "$DFS_HOME"/dn1/chunks && mv "$DFS_HOME"/../chunks "$DFS_HOME"/dn1`
		} else if err := makeChunks(ctx, dir, chunks); err != nil {
			return nil, err
		}
		made = true
		if _, _, err := c.run(ctx, take+" && sync && { echo 3 >/proc/sys/vm/drop_caches || true; }"); err != nil { // only root may
			return nil, err
		}
		scan, err := c.startWith(ctx, chunks) // without an inventory, as after a power cut
		if err != nil {
			return nil, err
		}
		scan["name"] = "scan"
		r, err := c.startWith(ctx, chunks)
		return results{scan, r}, errors.Join(err, os.Rename(dir, files))
	}
}

// startWith measures how long a DataNode takes until it knows all its chunks, and
// its memory then. What is written back during the start would be measured, too.
func (c *cluster) startWith(ctx context.Context, chunks int64) (result, error) {
	out, _, err := c.run(ctx, `sync -f "$DFS_HOME" && DATANODE_FLAGS="-scrub-rate 0" scripts/quorum.sh start-one dn1 && cat "$DFS_HOME/dn1.pid"`)
	if err != nil {
		return nil, err
	}
	status := filepath.Join("/proc", strings.TrimSpace(out), "status")
	began, err := os.Stat(filepath.Join(c.home, "dn1.pid"))
	for ; err == nil; time.Sleep(10 * time.Millisecond) {
		ready := knows(fmt.Sprintf("http://localhost:%d/health", c.port+40), chunks)
		took := time.Since(began.ModTime()).Seconds()
		text, _ := os.ReadFile(status) // nothing when it has ended
		_, memory, _ := strings.Cut(string(text), "VmHWM:")
		var peak, resident float64
		if _, err := fmt.Sscanf(memory, "%f kB\nVmRSS: %f kB", &peak, &resident); err != nil {
			return nil, fmt.Errorf("the DataNode has ended; see %s/dn1.log", c.home)
		}
		if ready {
			_, _, err := c.run(ctx, "scripts/quorum.sh stop")
			return result{"name": "chunks", "start": took, "resident": resident * kib, "peak": peak * kib}, err
		}
		err = ctx.Err()
	}
	return nil, err
}

// knows tells whether a DataNode holds all its chunks.
func knows(url string, chunks int64) bool {
	response, err := (&http.Client{Timeout: time.Second}).Get(url)
	if err != nil {
		return false
	}
	defer response.Body.Close() // only read from
	var health struct {
		Status  string
		Volumes []struct{ Chunks int64 }
	}
	err = json.NewDecoder(io.LimitReader(response.Body, mib)).Decode(&health)
	return err == nil && health.Status == "ok" && len(health.Volumes) == 1 && health.Volumes[0].Chunks == chunks
}

// makeChunks writes chunk files of 1 KiB as docs/disk-formats.md describes them,
// but without fsync: nothing is to outlive a power cut.
func makeChunks(ctx context.Context, dir string, count int64) error {
	table := crc32.MakeTable(crc32.Castagnoli)
	data := make([]byte, kib) // a start reads only the footers
	sum := crc32.Checksum(data, table)
	little := binary.LittleEndian
	for id := uint64(1); id <= uint64(count) && ctx.Err() == nil; id++ {
		end := append(little.AppendUint32(nil, sum), "DFSCHUNK\x01\x00\x00\x00\x00\x00\x01\x00"...) // of the only block; format 1, blocks of 64 KiB
		end = little.AppendUint64(little.AppendUint64(end, id), kib)
		end = little.AppendUint32(end, sum)
		end = little.AppendUint32(end, crc32.Checksum(end, table))
		name := filepath.Join(dir, fmt.Sprintf("%02x", id&0xff), fmt.Sprintf("%016x", id))
		if err := os.WriteFile(name, append(data[:kib:kib], end...), 0o644); err != nil {
			return err
		}
	}
	return ctx.Err()
}

// sideBySide runs a measure so many times at once, and adds up the rates.
func sideBySide(count int, one measure) measure {
	return func(ctx context.Context, c *cluster) (sums results, err error) {
		each, errs := make([]results, count), make([]error, count)
		var all sync.WaitGroup
		for i := range count {
			all.Go(func() { each[i], errs[i] = one(ctx, c) })
		}
		all.Wait()
		for _, r := range each[0] {
			rate := 0.0
			for _, other := range each {
				rate += other.value(fmt.Sprint(r["name"]), "", "")
			}
			sums = append(sums, result{"name": r["name"], "operations_per_second": rate})
		}
		return sums, errors.Join(errs...)
	}
}
