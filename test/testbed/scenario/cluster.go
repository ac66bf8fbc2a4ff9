package scenario

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"math/rand/v2"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/test/testbed/gateways"
)

const pollPause = 300 * time.Millisecond

// randomSpace is about how many bytes of chunks fit on a disk.
func randomSpace(random *rand.Rand) int64 { return (130 + random.Int64N(4)*30) << 20 }

// randomMachine returns the server with a number. Each letter of racks is the rack of one, in turn.
func randomMachine(random *rand.Rand, racks string, number int, driver *Driver) (machine Machine) {
	disks := []int{1, 2, 2, 3}
	if driver.Pairs {
		disks = []int{2, 3, 3, 4}
	}
	for range pick(random, disks) {
		machine.Rooms = append(machine.Rooms, randomSpace(random))
	}
	if len(machine.Rooms) == 1 && driver.Simulated {
		machine.DefaultLayout = random.IntN(4) > 0
	}
	if racks != "" {
		machine.Rack = string(racks[number%len(racks)])
	}
	return machine
}

type mountPoint struct {
	FileSystem
	kill func()
}

// cluster is the servers, and the means of users and of the operator to reach them.
type cluster struct {
	*history
	*Driver
	bed          Bed
	machines     map[string]Machine // by ID
	spaces       map[string]int64   // by data directory
	wantedVoters int
	bundles      []byte // the CA certificates that the servers have had
	keys         map[user]string
	mounts       map[user]mountPoint // those that run
	http         *http.Client
	library      *client.Client // of root
	turn         int            // of the servers, as gateways
	backups      int            // of the namespace, so far

	temporary temporaryCredentials
	ended     *gateways.Answer // a temporary credential from before the last restore

	mountMode string // --delegations=false, --writeback, or "" for neither

	troubled bool     // a fault is active, or the cluster has not converged since
	undo     []func() // ends the active faults
}

func newCluster(h *history, driver *Driver, site Site) *cluster {
	c := &cluster{
		history: h, Driver: driver, bed: driver.NewBed(site), wantedVoters: 3,
		machines: make(map[string]Machine), spaces: make(map[string]int64), keys: make(map[user]string), mounts: make(map[user]mountPoint),
	}
	for i, id := range c.bed.Servers() {
		c.recordMachine(id, site.Machines[i])
	}
	for u, list := range grants {
		c.keys[u] = c.bed.Key(string(u), list...)
	}
	c.reconnect()
	return c
}

func (c *cluster) recordMachine(id string, machine Machine) {
	c.machines[id] = machine
	for i, dir := range c.bed.Dirs(id) {
		c.spaces[dir] = machine.Rooms[i]
	}
}

// reconnect follows a change of the servers or of the secret.
func (c *cluster) reconnect() {
	for _, id := range c.bed.Servers() {
		bundle, err := os.ReadFile(filepath.Join(c.bed.Dir(id), "ca.pem"))
		c.check(err)
		c.bundles = append(c.bundles, bundle...)
	}
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(c.bundles)
	transport := &http.Transport{
		DialContext:     func(ctx context.Context, _, address string) (net.Conn, error) { return c.bed.Dial(ctx, address) },
		TLSClientConfig: &tls.Config{RootCAs: roots}, DisableCompression: true,
	}
	c.t.Cleanup(transport.CloseIdleConnections)
	c.http = &http.Client{Transport: transport}
	c.library = c.bed.Client()
}

// check ends the test at an error of its own means.
func (c *cluster) check(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(err)
	}
}

func (c *cluster) simulator() Simulator { return c.bed.(Simulator) }

// as returns a caller that uses the gateways of the next running server.
func (c *cluster) as(u user) caller {
	servers := c.running()
	if len(servers) == 0 {
		servers = c.bed.Servers()
	}
	c.turn++
	limit := 30 * time.Second
	if c.troubled {
		limit = 4 * time.Second
	}
	who := caller{cluster: c, user: u, server: servers[c.turn%len(servers)], limit: limit}
	who.gateways = c.bed.Gateways(who.server)
	if c.turn/len(servers)%2 == 1 {
		who.credential = c.temporary.of[u]
	}
	return who
}

func (c *cluster) running() []string { return filter(c.bed.Servers(), c.bed.Running) }

// eventually repeats an attempt until it succeeds or the time is over, and returns its last error.
func eventually(limit time.Duration, attempt func() error) error {
	for began := time.Now(); ; time.Sleep(pollPause + time.Since(began)/8) {
		if err := attempt(); err == nil || time.Since(began) > limit {
			return err
		}
	}
}

// insist repeats a step of the operator, and ends the run if it never works.
func (c *cluster) insist(what string, attempt func() error) {
	c.record("operator: %s", what)
	if err := eventually(c.Timeout/3, attempt); err != nil {
		c.abort(convergence, "the operator cannot %s: %v", what, err)
	}
}

// operate runs a command of the operator once.
func (c *cluster) operate(args ...string) (string, error) {
	return execute(c.bed.Command("", args...), "", c.Timeout)
}

// must runs a command of the operator until it succeeds.
func (c *cluster) must(args ...string) (output string) {
	c.insist("run dfs "+strings.Join(args, " "), func() (err error) {
		output, err = c.operate(args...)
		return err
	})
	return output
}

// report decodes the JSON of a command, which exits 1 when it has bad news.
func (c *cluster) report(into any, args ...string) error {
	output, err := c.operate(append([]string{"--json", "--timeout", "5s"}, args...)...)
	if malformed := json.Unmarshal([]byte(output), into); malformed != nil {
		return errors.Join(err, malformed)
	}
	return nil
}

// configure puts an S3 subresource.
func (c *cluster) configure(target, body string) {
	c.insist("put "+target+" "+body, func() error {
		_, err := c.as(root).s3(http.MethodPut, target, body)
		return err
	})
}

func (c *cluster) createBucket(owner user, name string, headers ...string) {
	c.insist("create the bucket "+name, func() error {
		response, err := c.as(owner).s3(http.MethodPut, "/"+name, "", headers...)
		if response.Field("Code") == "BucketAlreadyOwnedByYou" {
			return nil
		}
		return err
	})
}

func (c *cluster) killMount(u user) {
	if m, runs := c.mounts[u]; runs {
		c.record("the mount of %s is killed", u)
		m.kill()
		delete(c.mounts, u)
	}
}

func (c *cluster) killMounts() {
	for _, u := range mountUsers {
		c.killMount(u)
	}
}

func (c *cluster) startMounts() {
	for _, u := range mountUsers {
		if _, runs := c.mounts[u]; !runs {
			fileSystem, kill := c.bed.Mount(c.keys[u], MountOptions{Mode: c.mountMode})
			c.mounts[u] = mountPoint{fileSystem, kill}
		}
	}
}
