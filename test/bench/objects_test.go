//go:build linux

package bench

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/test/testbed/gateways"
	"github.com/dfs-go/dfs-go/test/testbed/peers"
)

// store is the S3 endpoint of a system, and all its processes.
type store struct {
	*gateways.S3
	secure *gateways.S3 // the same in HTTPS; nil where there is no TLS
	pids   []int
}

// objectStores are the product and its peers, each measured through its S3 endpoint.
func objectStores(measure func(*turn, store)) []system {
	other := func(name string, start func(testing.TB) *peers.Store) system {
		return peer(name, func(t *turn) {
			started := start(t)
			measure(t, store{S3: started.S3, pids: started.PIDs()})
		})
	}
	return []system{
		ours(func(t *turn) {
			c := t.servers(3)
			id := c.follower()
			secure := gateways.NewS3(c.S3URL(id), "alice", c.key).Over(c.GatewayClient())
			measure(t, store{S3: c.s3(id), secure: secure, pids: c.pids()})
		}),
		other("MinIO", peers.MinIO),
		other("SeaweedFS", peers.SeaweedFS),
		other("Garage", peers.Garage),
	}
}

// withoutTLS is the product with chunks in the clear between its servers, as the peers send theirs.
func withoutTLS(measure func(*turn, store)) system {
	return system{name: "without TLS", measure: func(t *turn) {
		c := t.plainServers()
		measure(t, store{S3: c.s3(c.follower()), pids: c.pids()})
	}}
}

// follower is a voter that does not lead, like two servers in three.
func (c *cluster) follower() string { return c.Others(c.Leader())[0] }

// s3 is alice at a server, without TLS as the peers are. The bucket "box" exists.
func (c *cluster) s3(id string) *gateways.S3 {
	caller := gateways.NewS3(strings.Replace(c.S3URL(id), "https:", "http:", 1), "alice", c.key)
	c.t.Cleanup(caller.Close)
	c.t.must(caller.Do(c.t.Context(), "PUT", "/box", nil).OK())
	return caller
}

const (
	smallClients, largeClients = 16, 4
	smallSize, largeSize       = 4 * kib, 64 * mib

	smallPuts = "PUT 4 KiB, 16 clients, per second"
	smallGets = "GET 4 KiB, 16 clients, per second"
	largePuts = "PUT 64 MiB, 4 clients, MiB/s"
	largeGets = "GET 64 MiB, 4 clients, MiB/s"
)

// aimsRelease is release 0.10.0. With PREVIOUS=f1782791, the aims for processor time and memory refer to it.
const aimsRelease = "f1782791"

// timedLoad is a row of the workload s3.
type timedLoad struct {
	row     string
	clients int
	units   float64 // of the row, in each request
	aim     aim
	cost    float64 // the aim for its processor time over that of aimsRelease; 0 for none
}

// measure repeats a request for the turn's duration, and returns how often. It records the rate, and the
// processor time that the store takes for each unit.
func (l timedLoad) measure(t *turn, s store, request func(context.Context, int) error) (count int) {
	var done atomic.Int64
	before := t.processorTime(s.pids)
	rate := t.forAWhile(l.clients, func(ctx context.Context, i int) error {
		done.Add(1)
		return request(ctx, i)
	})
	used := t.processorTime(s.pids) - before
	t.record(l.row, l.units*rate, l.aim)
	what, _, _ := strings.Cut(l.row, ",")
	t.record(what+": processor time for each request or MiB, ms", 1000*used/float64(done.Load())/l.units, checkAgainst(l.cost, aimsRelease))
	return int(done.Load())
}

// useObjects runs each load for the turn's duration. The GETs go round the objects that were stored before.
func useObjects(t *turn, s store) {
	const warmUp, mediums = 2 * smallClients, smallClients
	small := noise(smallSize)
	stored := warmUp
	t.together(smallClients, warmUp, putUnique(s.S3, small, smallClients, 0))
	stored += timedLoad{smallPuts, smallClients, 1, timesPeer(2.5), 0}.measure(t, s, putUnique(s.S3, small, smallClients, stored))
	timedLoad{smallGets, smallClients, 1, timesPeer(2.2), 0.75}.measure(t, s, t.replayer(s.S3, "box", 0, min(stored, 1000), "GET", nil))

	t.together(smallClients, mediums, putUnique(s.S3, noise(100*kib), smallClients, stored))
	timedLoad{"GET 100 KiB, 16 clients, per second", smallClients, 1, aim{}, 0.6}.measure(t, s, t.replayer(s.S3, "box", stored, mediums, "GET", nil))
	stored += mediums

	larges := timedLoad{largePuts, largeClients, largeSize / mib, aim{}, 0.85}.measure(t, s, putUnique(s.S3, noise(largeSize), largeClients, stored))
	getLarge := func(c *gateways.S3) func(context.Context, int) error {
		return func(ctx context.Context, i int) error {
			return get(c, largeSize)(ctx, stored+1+i%min(larges, largeClients))
		}
	}
	timedLoad{largeGets, largeClients, largeSize / mib, timesPeer(2), 0.55}.measure(t, s, getLarge(s.S3))
	peak := t.memoryMiB("VmHWM", s.pids...) // before the load that the peers are spared
	if s.secure != nil {
		timedLoad{"GET 64 MiB in HTTPS, 4 clients, MiB/s", largeClients, largeSize / mib, aim{}, 0.7}.measure(t, s, getLarge(s.secure))
		t.record("peak memory with HTTPS, MiB", t.memoryMiB("VmHWM", s.pids...), checkAgainst(1, aimsRelease))
	}
	t.record("peak memory of all processes, MiB", peak, below("MinIO"))
}

// listAndStoreMedium lists small objects, and stores objects of 100 KiB, which are packed, and of 1 MiB, which are not.
func listAndStoreMedium(t *turn, s store) {
	smalls := t.size("OBJECTS", 3000, 1000)
	t.together(smallClients, smalls, putUnique(s.S3, noise(smallSize), smallClients, 0))
	t.record("keys listed per second", 1000*t.together(1, 20, func(ctx context.Context, _ int) error {
		page := s.Do(ctx, "GET", "/box?list-type=2&max-keys=1000", nil)
		if page.Field("KeyCount") != "1000" {
			return fmt.Errorf("not a full page: %s", page)
		}
		return nil
	}))
	first := smalls
	for _, row := range []struct {
		name        string
		size, count int
	}{{"100 KiB", 100 * kib, smalls / 2}, {"1 MiB", mib, smalls / 8}} {
		rate := t.together(smallClients, max(1, row.count), putUnique(s.S3, noise(row.size), smallClients, first))
		t.record("PUT "+row.name+", 16 clients, per second", rate, timesPeer(1.3))
		first += row.count
	}
}

func put(c *gateways.S3, data []byte) func(context.Context, int) error {
	return func(ctx context.Context, i int) error { return c.Do(ctx, "PUT", fmt.Sprint("/box/", i), data).OK() }
}

// putUnique is put for the keys after first, with no 64 KiB alike, which some would deduplicate.
func putUnique(c *gateways.S3, data []byte, clients, first int) func(context.Context, int) error {
	bodies := make(chan []byte, clients)
	for range clients {
		bodies <- slices.Clone(data)
	}
	return func(ctx context.Context, i int) error {
		body := <-bodies
		defer func() { bodies <- body }()
		for block := range slices.Chunk(body, 64*kib) {
			copy(block, fmt.Sprintf("%8d", first+i))
		}
		return put(c, body)(ctx, first+i)
	}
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
		return a.OK()
	}
}

// replay returns how many of a replayer's requests are answered in a second, when each is sent once.
func (t *turn) replay(c *gateways.S3, bucket string, first, count int, method string, body []byte) float64 {
	return t.together(smallClients, count, t.replayer(c, bucket, first, count, method, body))
}

// replayer goes round requests for the keys after first, on smallClients connections. They are signed
// before, and sent without net/http: this machine's processors are also those of the cluster.
func (t *turn) replayer(c *gateways.S3, bucket string, first, count int, method string, body []byte) func(context.Context, int) error {
	requests := make([]bytes.Buffer, count)
	for i := range requests {
		r, err := c.Request(t.Context(), method, fmt.Sprint("/", bucket, "/", first+1+i), body)
		t.must(err)
		t.must(r.Write(&requests[i]))
	}
	idle := make(chan *bufio.ReadWriter, smallClients)
	for range smallClients {
		conn, err := net.Dial("tcp", strings.TrimPrefix(c.URL, "http://"))
		t.must(err)
		t.Cleanup(func() { conn.Close() })
		idle <- bufio.NewReadWriter(bufio.NewReaderSize(conn, 8*kib), bufio.NewWriterSize(conn, 8*kib))
	}
	return func(_ context.Context, i int) error {
		conn := <-idle
		defer func() { idle <- conn }()
		_, err := conn.Write(requests[(i-1)%count].Bytes())
		if err = cmp.Or(err, conn.Flush()); err != nil {
			return err
		}
		response, err := http.ReadResponse(conn.Reader, nil)
		if err != nil {
			return err
		}
		if _, err = io.Copy(io.Discard, response.Body); err != nil {
			return err
		}
		return gateways.Answer{Status: response.StatusCode}.OK()
	}
}

func throughGateway(t *turn) {
	c := t.servers(3)
	s3, count := c.s3(c.follower()), t.size("OBJECTS", 5000, 1000)
	t.must(s3.Do(t.Context(), "PUT", "/versioned", nil).OK())
	t.must(s3.Do(t.Context(), "PUT", "/versioned?versioning", []byte("<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>")).OK())
	small := noise(smallSize)
	plain := t.replay(s3, "box", 0, count, "PUT", small)
	t.record(smallPuts, plain)
	t.record(smallGets, t.replay(s3, "box", 0, count, "GET", nil))
	t.record("PUT 4 KiB into a versioned bucket, over a plain one", t.replay(s3, "versioned", 0, count, "PUT", small)/plain)
	larges := t.size("LARGE_OBJECTS", 8, 4)
	t.record(largePuts, largeSize/mib*t.together(largeClients, larges, put(s3, noise(largeSize))))
	t.record(largeGets, largeSize/mib*t.together(largeClients, larges, get(s3, largeSize)))
}

func withoutGateway(t *turn) {
	c := t.servers(3)
	small := c.bench("small --size %d --concurrency %d --duration %s", smallSize, smallClients, t.duration())
	t.record(smallPuts, small["put small"].Rate)
	t.record(smallGets, small["get small"].Rate)
	larges := t.size("LARGE_OBJECTS", 8, 4)
	t.record(largePuts, c.bench("put --size %d --concurrency %d --count %d", largeSize, largeClients, larges)["put"].mibRate())
	t.record(largeGets, c.bench("get --size %d --concurrency %d --count %d", largeSize, largeClients, larges)["get"].mibRate())
}

// listLargeBucket has keys in 1,000 directories, with every printable byte.
func listLargeBucket(t *turn) {
	c := t.servers(3)
	s3 := c.s3(c.follower())
	keys := make([]string, t.size("FILES", 1_000_000, 20_000))
	for i := range keys {
		keys[i] = fmt.Sprintf("d%c%d/f%c%d", ' '+i%1000%95, i%1000, ' '+i/1000%95, i/1000)
	}
	native := c.Client() // faster than PUT, with the attributes that it would give
	attributes, err := client.NewAttributes(map[string]string{"etag": "d41d8cd98f00b204e9800998ecf8427e", "checksum-crc64nvme": "AAAAAAAAAAA="})
	t.must(err)
	t.together(256, len(keys), func(ctx context.Context, i int) error {
		_, err := native.Upload(ctx, "/s3/box/"+keys[i-1], http.NoBody, client.UploadOptions{Attributes: attributes})
		return err
	})
	slices.Sort(keys)

	query := url.Values{"list-type": {"2"}}
	pages := make([]gateways.Answer, (len(keys)+999)/1000)
	rate := t.together(1, len(pages), func(ctx context.Context, i int) error {
		pages[i-1] = s3.Do(ctx, "GET", "/box?"+query.Encode(), nil)
		query.Set("continuation-token", pages[i-1].Field("NextContinuationToken"))
		return pages[i-1].OK()
	})
	var listed []string
	for _, page := range pages {
		listing, err := page.Listing()
		t.must(err)
		listed = append(listed, listing.Keys...)
	}
	if !slices.Equal(listed, keys) {
		t.Fatal("the listing differs from the sorted keys")
	}
	t.record("keys in the bucket", float64(len(keys)))
	t.record("S3: keys listed per second", rate*float64(len(keys))/float64(len(pages)))

	m := c.mount()
	walk := t.shell(m.dir, `test "$(find s3/box -type f -size 0 -printf . | wc -c)" = "$1"`, strconv.Itoa(len(keys)))
	t.record("mount: files per second for `find -size`", float64(len(keys))/walk.seconds)
	t.record("mount: peak memory, MiB", t.memoryMiB("VmHWM", m.pid()))
}
