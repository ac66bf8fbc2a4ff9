package main

import (
	"cmp"
	"context"
	"fmt"
)

// figure is a row of the table before it is measured.
type figure struct {
	title, unit string
	of, field   string    // which result has its value, and where; see value
	versus      string    // what it is held against
	reference   reference // measures that
	ratio       float64   // aim: ours to the reference, at least
	atLeast     int64     // aim
	atMost      float64   // aim
	gain        float64   // aim: ours to the first release, given as PREVIOUS, at least
}

// experiment gives some figures at once.
type experiment struct {
	id        string
	dataNodes int   // of a fresh cluster; 0: none is needed
	runs      int64 // at most, at the full size; 0: as many as are asked for
	anew      bool  // each run needs an empty cluster: the one before leaves work behind
	ours      measure
	figures   []figure
}

const kills = " --kill 'scripts/quorum.sh kill {id}' --start 'scripts/quorum.sh start-one {id}'"

// experiments are all that is measured. The aims are for the full size; see
// docs/performance.md.
func experiments(r run) []experiment {
	nginxPort, etcdPort := r.Port+200, r.Port+220
	quarter, eighth, stored := max(r.Size/4, 1), max(r.Size/8, 1), max(r.Repair/32, 1)
	files, chunks := thousands(r.Files), thousands(r.Chunks)
	small := bench("dfs --json bench small --size 4096 --concurrency 16 --duration %ds", r.Seconds)
	return []experiment{
		{id: "put", dataNodes: 3, ours: bench("dfs --json bench put --count 1 --size %d", r.Size), figures: []figure{
			{title: "put " + size(r.Size) + ", 3 replicas, fsync", unit: "MiB/s", of: "put", ratio: 0.85,
				versus: "3 raw files at once, fsync", reference: rawFiles(3, r.Size)}}},
		{id: "put4", dataNodes: 3, ours: bench("dfs --json bench put --count 4 --concurrency 4 --size %d", quarter), figures: []figure{
			{title: "put 4 × " + size(quarter) + " at once", unit: "MiB/s", of: "put", ratio: 0.9,
				versus: "12 raw files at once, fsync", reference: rawFiles(12, quarter)}}},
		{id: "get", dataNodes: 3, ours: bench("dfs --json bench get --count 3 --warm-up 500ms --size %d", r.Size), figures: []figure{
			{title: "get " + size(r.Size) + ", verified, warm", unit: "MiB/s", of: "get", ratio: 0.8,
				versus: "nginx, 1 stream", reference: nginx(nginxPort, 1, load{workers: 1, bytes: r.Size, count: 3})}}},
		{id: "get8", dataNodes: 3, ours: bench("dfs --json bench get --count 24 --concurrency 8 --warm-up 500ms --size %d", eighth), figures: []figure{
			{title: "get " + size(eighth) + ", 8 readers", unit: "MiB/s", of: "get", ratio: 0.9,
				versus: "nginx, 8 connections", reference: nginx(nginxPort, 8, load{workers: 8, bytes: eighth, count: 24})}}},
		{id: "small", dataNodes: 3, ours: small, figures: []figure{
			{title: "put 4-KiB files, 3 replicas, fsync, 16 clients", unit: "files/s", of: "put small", ratio: 2, atLeast: 4000,
				versus: "3 × create, fsync, rename, fsync of directory, 16 writers", reference: rawSmall(load{workers: 16, bytes: 4 * kib, seconds: r.Seconds})},
			{title: "get 4-KiB files, 16 clients", unit: "files/s", of: "get small", ratio: 0.15, atLeast: 12_000,
				versus: "nginx, 16 connections", reference: nginx(nginxPort, 4000, load{workers: 16, bytes: 4 * kib, seconds: r.Seconds})}}},
		{id: "weed", dataNodes: 3, ours: small, figures: []figure{
			{title: "put 4-KiB files, beside SeaweedFS", unit: "files/s", of: "put small", ratio: 2,
				versus: "weed benchmark, 3 replicas, no fsync, no filer", reference: seaweed(r.Port+240, 1500*r.Seconds)}}},
		{id: "processes", dataNodes: 3, ours: sideBySide(16, bench("dfs --json bench small --size 4096 --concurrency 1 --duration %ds", r.Seconds)), figures: []figure{
			{title: "put 4-KiB files, 16 processes", unit: "files/s", of: "put small", gain: 1.3},
			{title: "get 4-KiB files, 16 processes", unit: "files/s", of: "get small", gain: 1.3}}},
		{id: "mkdir", dataNodes: 3, ours: bench("dfs --json bench meta --operations mkdir --concurrency 128 --warm-up 500ms --duration %ds", r.Seconds), figures: []figure{
			{title: "mkdir, 128 clients", unit: "/s", of: "mkdir", ratio: 1.5, versus: "etcd put of 200 bytes", reference: etcd(etcdPort, 128, r.Seconds, false)}}},
		{id: "create", dataNodes: 3, ours: bench("dfs --json bench meta --operations create --concurrency 128 --warm-up 500ms --duration %ds", r.Seconds), figures: []figure{
			{title: "create an empty file, 128 clients", unit: "/s", of: "create", ratio: 0.75, versus: "etcd put of 200 bytes", reference: etcd(etcdPort, 128, r.Seconds, false)}}},
		{id: "stat", dataNodes: 3, ours: bench("dfs --json bench meta --operations stat --concurrency 64 --warm-up 500ms --duration %ds", r.Seconds), figures: []figure{
			{title: "stat, linearizable, 64 clients", unit: "/s", of: "stat", ratio: 1, versus: "etcd get, linearizable", reference: etcd(etcdPort, 64, r.Seconds, true)}}},
		{id: "list", dataNodes: 3, runs: 1, ours: bench("dfs --json bench meta --operations list --names %d --per-directory %[1]d --concurrency 1 --count %d", r.Names, r.Runs), figures: []figure{
			{title: "list " + thousands(r.Names) + " names of one directory", unit: "s", of: "list", field: "p50", atMost: 1}}},
		{id: "failover", dataNodes: 3, runs: 1, ours: bench("dfs --json bench failover --count %d"+kills, r.Kills), figures: []figure{
			{title: fmt.Sprintf("leader killed → next write acknowledged, median of %d", r.Kills), unit: "s", of: "failover: write", field: "p50", atMost: 1},
			{title: "the same, longest", unit: "s", of: "failover: write", field: "max", atMost: 2}}},
		{id: "recover", dataNodes: 4, anew: true, ours: bench("dfs --json bench recover --count 32 --size %d"+kills, stored), figures: []figure{
			{title: "one dead DataNode of four, " + size(r.Repair) + " stored, copying only", unit: "MiB/s", of: "recover", ratio: 0.6,
				versus: "raw copy of its bytes, fsync", reference: rawCopy}}},
		{id: "memory", dataNodes: 3, runs: 1, anew: true, ours: clientMemory(r.Memory), figures: []figure{
			{title: "client, at most, uploading " + size(r.Memory), unit: "MiB", of: "upload", field: "peak", atMost: 64},
			{title: "client, at most, downloading it", unit: "MiB", of: "download", field: "peak", atMost: 64}}},
		{id: "files", runs: 1, ours: filesInMemory(r.Files), figures: []figure{
			{title: "NameNode, " + files + " files of one chunk: live heap for each", unit: "B", of: "files", field: "heap-B/file", atMost: 320},
			{title: "longest Apply while a snapshot of them is written", unit: "ms", of: "files", field: "s-longest-apply", atMost: 50},
			{title: "restart from it until a read is answered", unit: "s", of: "files", field: "s-restart", atMost: 5}}},
		{id: "chunks", runs: 2, ours: chunksAtStart(r.Chunks), figures: []figure{
			{title: "DataNode with " + chunks + " chunks: start after a crash", unit: "s", of: "scan", field: "start", atMost: 15},
			{title: "start after a clean end", unit: "s", of: "chunks", field: "start", atMost: 3},
			{title: "its resident memory after that", unit: "MB", of: "chunks", field: "resident", atMost: 150}}},
	}
}

// measure carries something out with a cluster.
type measure func(ctx context.Context, c *cluster) (results, error)

// reference carries out the same with another program, or without any, in a
// directory of its own. It is told what ours has last given.
type reference func(ctx context.Context, dir string, ours results) (result, error)

// result is what 'dfs bench --json' prints of one load: its name and many numbers.
// All others are put into the same form.
type result map[string]any

type results []result

// value returns a number of the result with that name, in that unit; 0 when there is
// none. Without a field, it is the one that the unit suggests.
func (all results) value(name, field, unit string) float64 {
	field = cmp.Or(field, map[string]string{"MiB/s": "bytes_per_second"}[unit], "operations_per_second")
	one := cmp.Or(map[string]float64{"MiB/s": mib, "MiB": mib, "MB": 1e6, "ms": 0.001}[unit], 1)
	for _, r := range all {
		if v, ok := r[field].(float64); ok && r["name"] == name {
			return v / one
		}
	}
	return 0
}
