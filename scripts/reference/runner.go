// Command reference measures a cluster beside what could limit it: the raw disk,
// nginx and etcd on the same machine, in the same run, in turns. It is started
// by scripts/bench.sh, which says how large everything is, and cleans up.
//
// Start reading at experiments.go, which says what is measured, and the aims.
// runner.go carries it out, report.go makes the table, curves.go the plots.
// cluster.go and references.go are those that are measured.
package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"text/tabwriter"
	"time"
)

const kib, mib, gib = 1 << 10, 1 << 20, 1 << 30

// run says what is measured, where, and how large everything is.
type run struct {
	Time     time.Time `json:"time"`
	Commit   string    `json:"commit"`
	Previous string    `json:"previous"` // the other revision, or ""
	Machine  string    `json:"machine"`
	Load     string    `json:"load"` // before: others that were running make all figures doubtful
	Rows     string    `json:"rows"` // only these, with commas between; "": all
	Quick    bool      `json:"quick"`
	Runs     int64     `json:"runs"`
	Size     int64     `json:"size"`         // of a large file, bytes
	Seconds  int64     `json:"seconds_each"` // of what is measured by time
	Kills    int64     `json:"kills"`        // of leaders
	Files    int64     `json:"files"`        // in the namespace of one NameNode
	Chunks   int64     `json:"chunks"`       // of one DataNode
	Names    int64     `json:"names"`        // in one directory
	Memory   int64     `json:"memory_size"`  // of the file that clients are weighed with, bytes
	Repair   int64     `json:"repair_size"`  // bytes stored before a DataNode is lost
	Port     int64     `json:"bench_port"`   // first of a thousand
	home     string    // data of everything that is measured: on one disk
}

func (r *run) wants(id string) bool {
	return r.Rows == "" || slices.Contains(strings.Split(r.Rows, ","), id)
}

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM, syscall.SIGHUP)
	defer stop()
	if err := command(ctx, os.Args[1:], os.Getenv("BENCH_ROOT")); err != nil {
		fmt.Fprintln(os.Stderr, "bench:", err)
		os.Exit(1)
	}
}

func command(ctx context.Context, args []string, root string) error {
	if len(args) >= 2 && args[0] == "publish" {
		return publish(args[1:], filepath.Join(root, "docs", "performance.md"))
	}
	r := run{home: os.Getenv("BENCH_HOME")}
	if err := json.Unmarshal([]byte(os.Getenv("BENCH_RUN")), &r); err != nil || len(args) != 1 {
		return errors.New("start scripts/bench.sh instead")
	}
	clusters := map[string]*cluster{ours: {root: root, home: filepath.Join(r.home, "dfs"), port: r.Port, secure: strings.TrimPrefix(os.Getenv("SECURE"), "0")}}
	if args[0] == "curves" {
		return runCurves(ctx, r, clusters[ours], filepath.Join(root, "docs", "performance"))
	}
	if r.Previous != "" {
		clusters[previous] = &cluster{root: os.Getenv("BENCH_PREVIOUS"), home: filepath.Join(r.home, "previous"), port: r.Port + 100}
	}
	return runTable(ctx, r, clusters)
}

// Who is measured: today's build, what it is held against, and another revision.
const ours, others, previous = "ours", "reference", "previous"

// runTable measures everything and prints the table.
func runTable(ctx context.Context, r run, clusters map[string]*cluster) error {
	file := filepath.Join(r.home, "results", r.Time.Format("20060102-150405")+".json")
	all, failed := report{run: r, Table: [][]string{{"row", "ours", "reference", "ratio", "aim", "met?"}}}, 0
	if r.Previous != "" {
		all.Table[0] = append(all.Table[0], "times as good as "+r.Previous)
	}
	for _, e := range experiments(r) {
		if !r.wants(e.id) {
			continue
		}
		began := time.Now()
		fmt.Fprintf(os.Stderr, "%s %-9s", began.Format(time.TimeOnly), e.id)
		m := measurement{ID: e.id, Results: make(map[string][]results)}
		if err := e.measure(ctx, r, clusters, m.Results); ctx.Err() != nil {
			return ctx.Err()
		} else if err != nil {
			m.Failure = err.Error()
			failed++
		}
		fmt.Fprintf(os.Stderr, " %4.0f s  %s\n", time.Since(began).Seconds(), m.Failure)
		all.Measurements = append(all.Measurements, m)
		for _, f := range e.figures {
			all.Table = append(all.Table, m.row(f)[:len(all.Table[0])])
		}
		if err := writeJSON(file, all); err != nil { // what is there survives an interruption
			return err
		}
	}
	w := tabwriter.NewWriter(os.Stdout, 0, 0, 2, ' ', 0)
	for _, cells := range all.Table {
		fmt.Fprintln(w, strings.Join(cells, "\t"))
	}
	w.Flush()
	fmt.Println(file)
	if failed > 0 {
		return fmt.Errorf("%d experiments failed; the logs of the nodes are in %s", failed, clusters[ours].home)
	}
	return nil
}

// measure lets all sides take turns; the order changes from run to run.
func (e *experiment) measure(ctx context.Context, r run, clusters map[string]*cluster, into map[string][]results) error {
	sides := []string{ours, others}
	if r.Previous != "" {
		sides = append(sides, previous)
	}
	if e.runs > 0 && !r.Quick {
		r.Runs = min(r.Runs, e.runs)
	}
	for i := range r.Runs {
		if i == 0 || e.anew {
			for _, c := range clusters {
				if err := c.fresh(ctx, e.dataNodes); err != nil {
					return err
				}
			}
		}
		for _, side := range slices.Clone(sides) {
			var got results
			var err error
			if side == others {
				got, err = e.references(ctx, filepath.Join(r.home, "raw"), into[ours])
			} else {
				got, err = e.ours(ctx, clusters[side])
			}
			if err != nil && side == previous { // an earlier revision that cannot measure this is left out
				fmt.Fprintf(os.Stderr, " (without %s: %v)", r.Previous, err)
				sides = []string{ours, others}
				continue
			}
			if err != nil {
				return err
			}
			into[side] = append(into[side], got)
			fmt.Fprint(os.Stderr, ".")
		}
		slices.Reverse(sides)
	}
	return nil
}

// references measures what the figures are held against, except programs that are
// not installed. Each has the directory for itself.
func (e *experiment) references(ctx context.Context, dir string, ours []results) (all results, err error) {
	for _, f := range e.figures {
		if f.reference == nil {
			continue
		}
		if err := errors.Join(os.RemoveAll(dir), os.MkdirAll(dir, 0o755)); err != nil {
			return nil, err
		}
		r, err := f.reference(ctx, dir, ours[len(ours)-1])
		if errors.Is(err, exec.ErrNotFound) {
			continue
		}
		if err != nil {
			return nil, fmt.Errorf("%s: %w", f.versus, err)
		}
		r["name"] = f.of
		all = append(all, r)
	}
	return all, os.RemoveAll(dir)
}
