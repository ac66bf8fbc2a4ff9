//go:build linux

package faces

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/internal/testbed/faults"
	"github.com/dfs-go/dfs-go/internal/testbed/gateways"
)

const mib = 1 << 20

// meter is a cluster with a gateway, to be measured.
type meter struct {
	*site
	b       *testing.B
	gateway *gateway
	s3      *gateways.S3
	runs    int
}

// BenchmarkFaces prints the rows of docs/performance.md. Each row measures its ways by turns.
func BenchmarkFaces(b *testing.B) {
	for _, row := range []struct {
		name    string
		measure func(*meter)
	}{{"large", (*meter).large}, {"small", (*meter).small}, {"mount", (*meter).mount}, {"memory", (*meter).memory}, {"list", (*meter).list}} {
		b.Run(row.name, func(b *testing.B) {
			m := &meter{site: newSite(b, faults.Options{NameNodes: 3, DataNodes: 3}), b: b, runs: faults.Count(b, "RUNS", 5)}
			m.gateway = m.site.gateway("gateway")
			m.s3 = m.gateway.caller()
			check(b, expect(m.s3.Do(b.Context(), "PUT", "/box", nil)))
			row.measure(m)
		})
	}
}

func expect(a gateways.Answer) error {
	if a.Status != http.StatusOK {
		return fmt.Errorf("the answer is %s", a)
	}
	return nil
}

// turn is one way to do the work of a row. It returns how much it does in a second.
type turn struct {
	name string
	rate func() float64
}

func median(all []float64) float64 { return slices.Sorted(slices.Values(all))[len(all)/2] }

// compare prints the median of each turn, and of the first one's ratio to each other one.
func (m *meter) compare(title, unit string, between func(), turns ...turn) {
	rates := make([][]float64, len(turns))
	for range m.runs {
		for i, turn := range turns {
			rates[i] = append(rates[i], turn.rate())
			between()
		}
	}
	line := fmt.Sprintf("| %s | %.0f %s |", title, median(rates[0]), unit)
	for i := 1; i < len(turns); i++ {
		ratios := make([]float64, m.runs)
		for run := range ratios {
			ratios[run] = rates[0][run] / rates[i][run]
		}
		line += fmt.Sprintf(" %.2f (%.2f to %.2f) of %s, %.0f %s |", median(ratios), slices.Min(ratios), slices.Max(ratios), turns[i].name, median(rates[i]), unit)
	}
	fmt.Println(line)
}

// together has some workers do something count times in all, and returns how often in a second.
func (m *meter) together(workers, count int, do func(ctx context.Context, i int) error) float64 {
	group, ctx := errgroup.WithContext(m.b.Context())
	var next atomic.Int64
	began := time.Now()
	for range workers {
		group.Go(func() (err error) {
			for i := int(next.Add(1)); i <= count && err == nil; i = int(next.Add(1)) {
				err = do(ctx, i)
			}
			return err
		})
	}
	check(m.b, group.Wait())
	return float64(count) / time.Since(began).Seconds()
}

func noise(size int) []byte {
	data := make([]byte, size)
	_, _ = rand.NewChaCha8([32]byte{}).Read(data)
	return data
}

func put(c *gateways.S3, data []byte) func(context.Context, int) error {
	return func(ctx context.Context, i int) error { return expect(c.Do(ctx, "PUT", fmt.Sprint("/box/", i), data)) }
}

func get(c *gateways.S3, size int) func(context.Context, int) error {
	return func(ctx context.Context, i int) error {
		r, err := c.Request(ctx, "GET", fmt.Sprint("/box/", i), nil)
		if err != nil {
			return err
		}
		a := c.Send(r, io.Discard)
		if a.Header.Get("Content-Length") != strconv.Itoa(size) {
			return fmt.Errorf("not %d bytes: %s", size, a)
		}
		return expect(a)
	}
}

func (m *meter) dfs(args ...string) error {
	cmd := m.Command(args...)
	var complaint bytes.Buffer
	if cmd.Stderr = &complaint; cmd.Run() != nil {
		return fmt.Errorf("dfs %q: %s", args, &complaint)
	}
	return nil
}

func (m *meter) large() {
	const size, clients, count = 64, 4, 8
	data, file := noise(size*mib), m.Path("source")
	check(m.b, os.WriteFile(file, data, 0o600))
	rate := func(do func(context.Context, int) error) float64 { return size * m.together(clients, count, do) }
	m.compare("S3 PUT of 64 MiB, 4 clients", "MiB/s", syscall.Sync, turn{"S3", func() float64 { return rate(put(m.s3, data)) }},
		turn{"`dfs upload`", func() float64 {
			return rate(func(_ context.Context, i int) error {
				return m.dfs("upload", "--overwrite", file, fmt.Sprint("/plain/", i))
			})
		}})
	m.compare("S3 GET of 64 MiB, 4 clients", "MiB/s", func() {}, turn{"S3", func() float64 { return rate(get(m.s3, len(data))) }},
		turn{"`dfs cat`", func() float64 {
			return rate(func(_ context.Context, i int) error { return m.dfs("cat", fmt.Sprint("/plain/", i)) })
		}})
}

// replay returns how many requests some connections get answered in a second. They are signed
// before, and sent without net/http: this machine's processors are also those of the cluster.
func (m *meter) replay(c *gateways.S3, bucket string, clients, first, count int, method string, body []byte) float64 {
	requests := make([]bytes.Buffer, count)
	for i := range requests {
		r, err := c.Request(m.b.Context(), method, fmt.Sprint("/", bucket, "/", first+i), body)
		check(m.b, err)
		check(m.b, r.Write(&requests[i]))
	}
	idle := make(chan *bufio.ReadWriter, clients)
	for range clients {
		conn, err := net.Dial("tcp", strings.TrimPrefix(c.URL, "http://"))
		check(m.b, err)
		defer conn.Close()
		idle <- bufio.NewReadWriter(bufio.NewReaderSize(conn, 8<<10), bufio.NewWriterSize(conn, 8<<10))
	}
	return m.together(clients, count, func(_ context.Context, i int) error {
		conn := <-idle
		defer func() { idle <- conn }()
		if _, err := requests[i-1].WriteTo(conn); cmp.Or(err, conn.Flush()) != nil {
			return cmp.Or(err, conn.Flush())
		}
		response, err := http.ReadResponse(conn.Reader, nil)
		if err != nil {
			return err
		}
		if _, err = io.Copy(io.Discard, response.Body); err != nil {
			return err
		}
		return expect(gateways.Answer{Status: response.StatusCode})
	})
}

func (m *meter) small() {
	const clients, count = 16, 5000
	check(m.b, expect(m.s3.Do(m.b.Context(), "PUT", "/versioned", nil)))
	check(m.b, expect(m.s3.Do(m.b.Context(), "PUT", "/versioned?versioning", []byte("<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>"))))
	puts := func(bucket string) turn {
		data, first := noise(4<<10), -count
		return turn{"the bucket " + bucket, func() float64 {
			first += count // new objects each time, as the reference makes
			return m.replay(m.s3, bucket, clients, first, count, "PUT", data)
		}}
	}
	native := func(row int) turn { // put, get
		return turn{"`dfs bench small`", func() float64 {
			var rows [2]struct {
				Rate float64 `json:"operations_per_second"`
			}
			printed, err := m.Command("--json", "bench", "small", "--duration", "2s").Output()
			check(m.b, cmp.Or(err, json.Unmarshal(printed, &rows)))
			return rows[row].Rate
		}}
	}
	m.compare("S3 PUT of 4 KiB, 16 clients", "a second", func() {}, puts("box"), native(0), puts("versioned"))
	m.compare("S3 GET of 4 KiB, 16 clients", "a second", func() {},
		turn{"S3", func() float64 { return m.replay(m.s3, "box", clients, 0, count, "GET", nil) }}, native(1))
}

func (m *meter) mount() {
	size, file, dir := faults.Count(m.b, "SIZE", 1<<30), m.Path("source"), m.site.mount().dir
	check(m.b, os.WriteFile(file, noise(size), 0o600))
	timed := func(name string, do func() error) turn {
		return turn{name, func() float64 {
			return float64(size/mib) * m.together(1, 1, func(context.Context, int) error { return do() })
		}}
	}
	dd := func(args ...string) func() error {
		return func() error { return exec.CommandContext(m.b.Context(), "dd", append(args, "bs=1M")...).Run() }
	}
	m.compare(fmt.Sprintf("mount: write %d MiB and fsync", size/mib), "MiB/s", syscall.Sync,
		timed("mount", dd("if="+file, "of="+dir+"/mounted", "conv=fsync")), timed("`dfs upload`", func() error { return m.dfs("upload", "--overwrite", file, "/plain") }))
	m.compare(fmt.Sprintf("mount: read %d MiB", size/mib), "MiB/s", func() { check(m.b, dd("if="+dir+"/mounted", "iflag=nocache", "count=0")()) },
		timed("mount", dd("if="+dir+"/mounted", "of=/dev/null")), timed("`dfs cat`", func() error { return m.dfs("cat", "/mounted") }))
}

func (m *meter) memory() {
	data := noise(32 * mib)
	m.together(64, 64, put(m.s3, data))
	m.together(64, 128, func(ctx context.Context, i int) error { return get(m.s3, len(data))(ctx, 1+i%64) })
	fmt.Printf("| memory of a gateway, 64 clients with PUT and GET of 32 MiB | %.0f MiB |\n", m.gateway.peakMiB())
}

// walk has a mount stat all files of a bucket.
func (m *meter) walk(files int) {
	mounted, began := m.site.mount(), time.Now()
	_, err := bash(m.b, mounted.dir, `test "$(find s3/box -type f -size 0 -printf . | wc -c)" = "$1"`, strconv.Itoa(files))
	check(m.b, err)
	fmt.Printf("| mount: stat of %d files | %.0f a second | %.0f MiB |\n", files, float64(files)/time.Since(began).Seconds(), mounted.peakMiB())
}

// key returns one of the keys of a large bucket: in 1,000 directories, with every printable byte.
func key(i int) string {
	return fmt.Sprintf("d%c%d/f%c%d", ' '+i%1000%95, i%1000, ' '+i/1000%95, i/1000)
}

func (m *meter) list() {
	keys := make([]string, faults.Count(m.b, "FILES", 1000000))
	for i := range keys {
		keys[i] = key(i)
	}
	c := m.Client() // faster than PUT, with the attributes that it would give
	attributes, err := client.NewAttributes(map[string]string{"etag": "d41d8cd98f00b204e9800998ecf8427e", "checksum-crc64nvme": "AAAAAAAAAAA="})
	check(m.b, err)
	m.together(256, len(keys), func(ctx context.Context, i int) error {
		_, err := c.Upload(ctx, "/s3/box/"+keys[i-1], http.NoBody, client.UploadOptions{Attributes: attributes})
		return err
	})
	slices.Sort(keys)
	pages := func(size, from, to int) (waited time.Duration) {
		query := url.Values{"list-type": {"2"}, "max-keys": {strconv.Itoa(size)}}
		if from > 0 {
			query.Set("start-after", keys[from-1])
		}
		for from < to {
			began := time.Now()
			answer := m.s3.Do(m.b.Context(), "GET", "/box?"+query.Encode(), nil)
			waited += time.Since(began)
			page, err := answer.Listing()
			check(m.b, err)
			if want := keys[from:min(from+size, len(keys))]; !slices.Equal(page.Keys, want) || page.IsTruncated != (from+size < len(keys)) {
				m.b.Fatalf("a page of %d from %q on differs from the sorted keys", size, want[0])
			}
			query.Set("continuation-token", page.NextContinuationToken)
			from += size
		}
		return waited
	}
	began := time.Now()
	waited := pages(1000, 0, len(keys))
	took := time.Since(began)
	for size := 1; size <= 1000; size++ {
		from := rand.IntN(len(keys))
		pages(size, from, min(from+size+1, len(keys)))
	}
	fmt.Printf("| S3 listing of %d keys | %.0f keys a second | %.0f with this client's reading of the XML | gateway: %.0f MiB |\n",
		len(keys), float64(len(keys))/waited.Seconds(), float64(len(keys))/took.Seconds(), m.gateway.peakMiB())
	m.walk(len(keys))
}
