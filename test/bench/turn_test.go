//go:build linux

package bench

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"math"
	"math/rand/v2"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/dfs-go/dfs-go/test/testbed/faults"
)

// turn is one system at one workload. All that it starts ends with it.
type turn struct {
	*testing.T
	column   string
	peer     bool
	apart    bool
	binary   string // of an earlier revision; "" for the product
	previous bool   // it is the column of PREVIOUS, which is for whoever measures
	results  *results
}

// record adds a figure, and saves the results, so that an interrupted run loses none.
func (t *turn) record(row string, value float64, aims ...aim) {
	t.Helper()
	if math.IsNaN(value) || math.IsInf(value, 0) {
		t.Errorf("%s could not be measured", row)
		return
	}
	f := figure{Row: row, Column: t.column, Peer: t.peer, Apart: t.apart, Value: value}
	if len(aims) > 0 {
		f.Aim = aims[0]
	}
	if t.previous {
		f.Aim = aim{Less: f.Aim.Less, Check: true}
	}
	fmt.Printf("%s %s, %s: %s\n", time.Now().Format(time.TimeOnly), t.column, row, number(value))
	t.results.Figures = append(t.results.Figures, f)
	t.must(t.results.save(*resultsDir))
}

func (t *turn) must(errs ...error) {
	t.Helper()
	if err := cmp.Or(errs...); err != nil {
		t.Fatal(err)
	}
}

// part runs a part of the turn, at whose end all that it has started ends.
func (t *turn) part(name string, measure func(*turn)) {
	t.Run(name, func(inner *testing.T) {
		part := *t
		part.T = inner
		measure(&part)
	})
}

// size returns a setting: the variable, or else the default for a full or a quick run.
func (t *turn) size(variable string, full, small int) int {
	if *quick {
		return countIn(t, variable, small)
	}
	return countIn(t, variable, full)
}

// countIn returns the number in a variable of scripts/bench.sh, or fallback.
func countIn(t testing.TB, variable string, fallback int) int {
	t.Helper()
	text := cmp.Or(os.Getenv(variable), strconv.Itoa(fallback))
	number, err := strconv.Atoi(text)
	if err != nil || number < 1 {
		t.Fatalf("%s is %q and should be a number above 0", variable, text)
	}
	return number
}

// duration is for how long a load runs that has no end of its own.
func (t *turn) duration() time.Duration {
	return time.Duration(t.size("SECONDS_EACH", 5, 1)) * time.Second
}

// need skips the turn when a program is missing.
func (t *turn) need(programs ...string) {
	for _, program := range programs {
		if _, err := exec.LookPath(program); err != nil {
			t.Skipf("%s is not installed", program)
		}
	}
}

// together has some workers do something for the numbers 1 to count, and returns how often in a second.
func (t *turn) together(workers, count int, do func(ctx context.Context, i int) error) float64 {
	t.Helper()
	return t.repeat(workers, func(i int) bool { return i <= count }, do)
}

// forAWhile is together for the length of duration.
func (t *turn) forAWhile(workers int, do func(ctx context.Context, i int) error) float64 {
	t.Helper()
	end := time.Now().Add(t.duration())
	return t.repeat(workers, func(int) bool { return time.Now().Before(end) }, do)
}

func (t *turn) repeat(workers int, more func(i int) bool, do func(ctx context.Context, i int) error) float64 {
	t.Helper()
	group, ctx := errgroup.WithContext(t.Context())
	var next, done atomic.Int64
	began := time.Now()
	for range workers {
		group.Go(func() error {
			for i := int(next.Add(1)); more(i); i = int(next.Add(1)) {
				if err := do(ctx, i); err != nil {
					return err
				}
				done.Add(1)
			}
			return nil
		})
	}
	t.must(group.Wait())
	return float64(done.Load()) / time.Since(began).Seconds()
}

// cost is what a command took.
type cost struct {
	seconds, peakMiB float64
	output           []byte
}

func (t *turn) run(cmd *exec.Cmd) cost {
	t.Helper()
	c, err := costOf(cmd)
	t.must(err)
	return c
}

func costOf(cmd *exec.Cmd) (cost, error) {
	var output, complaints bytes.Buffer
	if cmd.Stdout == nil {
		cmd.Stdout = &output
	}
	cmd.Stderr = &complaints
	began := time.Now()
	if err := cmd.Start(); err != nil {
		return cost{}, err
	}
	ended := make(chan error, 1)
	go func() { ended <- cmd.Wait() }()
	// The peak that the kernel reports at the end includes that of this process before the exec.
	var peak float64
	looks := time.NewTicker(20 * time.Millisecond)
	defer looks.Stop()
	for {
		select {
		case <-looks.C:
			status, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", cmd.Process.Pid)) // it may have ended
			if now := field(string(status), "VmHWM:") / kib; now > peak {
				peak = now
			}
		case err := <-ended:
			if err != nil {
				return cost{}, fmt.Errorf("%s: %w: %s", cmd.Args, err, &complaints)
			}
			return cost{time.Since(began).Seconds(), peak, output.Bytes()}, nil
		}
	}
}

func (t *turn) command(program string, args ...string) *exec.Cmd {
	return exec.CommandContext(t.Context(), program, args...)
}

// shell runs a script in a directory.
func (t *turn) shell(dir, script string, args ...string) cost {
	t.Helper()
	cmd := t.command("bash", append([]string{"-euo", "pipefail", "-c", script, "bash"}, args...)...)
	cmd.Dir = dir
	return t.run(cmd)
}

// cluster is servers, and the key of alice, who may do everything.
type cluster struct {
	*faults.Bed
	t   *turn
	key string
}

// servers starts so many, with settings like DFS_NAMENODE_BALANCE=false.
func (t *turn) servers(count int, env ...string) *cluster {
	options := faults.Options{}
	for range count {
		options.Servers = append(options.Servers, faults.Server{Env: env})
	}
	return t.start(options)
}

// plainServers starts three that send chunks without TLS.
func (t *turn) plainServers() *cluster {
	return t.start(faults.Options{Servers: []faults.Server{{Flags: []string{"--encrypt-traffic=false"}}, {}, {}}})
}

func (t *turn) start(options faults.Options) *cluster {
	options.Binary = t.binary
	c := &cluster{Bed: faults.New(t, options), t: t}
	if options.Open {
		return c
	}
	c.WaitUntil("the voters are complete", func() bool { return len(c.NameNodes()) >= min(3, len(options.Servers)) })
	c.key = c.Key("alice", "admin")
	return c
}

// dfs is a command of alice. A key costs more than the operator's certificate.
func (c *cluster) dfs(args ...string) *exec.Cmd {
	cmd := c.Command(args...)
	if c.key != "" {
		cmd = c.CommandAs(c.key, args...)
	}
	cmd.Path = cmp.Or(c.t.binary, cmd.Path)
	return cmd
}

// benchResult is what 'dfs bench --json' prints of one load.
type benchResult struct {
	Name       string
	Errors     int64
	FirstError string  `json:"first_error"`
	Rate       float64 `json:"operations_per_second"`
	ByteRate   float64 `json:"bytes_per_second"`
	P50, P99   float64
	Max        float64
}

func (r benchResult) mibRate() float64 { return r.ByteRate / mib }

// bench runs 'dfs bench' with the words of a line.
func (c *cluster) bench(format string, values ...any) map[string]benchResult {
	c.t.Helper()
	args := append([]string{"--json", "bench"}, strings.Fields(fmt.Sprintf(format, values...))...)
	return c.benchResults(c.t.run(c.dfs(args...)).output)
}

// benchResults fails on errors, except those of the load that accompanies a fault.
func (c *cluster) benchResults(printed []byte) map[string]benchResult {
	c.t.Helper()
	var all []benchResult
	c.t.must(json.Unmarshal(printed, &all))
	byName := make(map[string]benchResult)
	for _, r := range all {
		if r.Errors > 0 && !strings.HasPrefix(r.Name, "load") {
			c.t.Fatalf("%s: %d operations failed, the first: %s", r.Name, r.Errors, r.FirstError)
		}
		byName[r.Name] = r
	}
	return byName
}

func (c *cluster) pids() (all []int) {
	for _, id := range c.Servers() {
		all = append(all, c.PID(id))
	}
	return all
}

// memoryMiB adds up a line of the processes' status: VmRSS, or VmHWM for the peak.
func (t *turn) memoryMiB(line string, pids ...int) (sum float64) {
	for _, pid := range pids {
		status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
		t.must(err)
		sum += field(string(status), line+":") / kib
	}
	return sum
}

// field returns the number after a prefix at the beginning of a line, NaN if there is none.
func field(text, prefix string) float64 {
	_, rest, _ := strings.Cut(text, "\n"+prefix)
	value := math.NaN()
	_, _ = fmt.Sscan(rest, &value) // it stays NaN
	return value
}

func noise(size int) []byte {
	data := make([]byte, size)
	_, _ = rand.NewChaCha8([32]byte{}).Read(data) // never fails
	return data
}

// byteSize writes a size for people.
func byteSize(bytes int) string {
	units := []string{"B", "KiB", "MiB", "GiB"}
	for len(units) > 1 && bytes%kib == 0 {
		bytes /= kib
		units = units[1:]
	}
	return fmt.Sprint(bytes, " ", units[0])
}
