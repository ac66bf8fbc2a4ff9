package main

import (
	"encoding/json"
	"errors"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestRow(t *testing.T) {
	runs := func(speeds ...float64) (all []results) {
		for _, v := range speeds {
			all = append(all, results{{"name": "x", "speed": v * mib}})
		}
		return all
	}
	speed := figure{unit: "MiB/s", of: "x", field: "speed", ratio: 0.8, atLeast: 50}
	memory := figure{unit: "MiB", of: "x", field: "speed", atMost: 64}
	for _, test := range []struct {
		f           figure
		ours, other []results
		want        string // what we have, the ratio, and whether the aim is met
	}{
		{speed, runs(90, 80, 10), runs(100, 100), "80.0 MiB/s 0.80 yes"},
		{speed, runs(90, 68), runs(100), "79.0 MiB/s 0.79 no"},
		{speed, runs(49), runs(10), "49.0 MiB/s 4.90 no"},
		{speed, runs(1234.5), nil, "1,235 MiB/s – no reference"},
		{speed, nil, runs(100), "– – not measured"},
		{memory, runs(64), nil, "64.0 MiB – yes"},
		{memory, runs(64.1), nil, "64.1 MiB – no"},
	} {
		m := measurement{Results: map[string][]results{ours: test.ours, others: test.other}}
		if row := m.row(test.f); strings.Join([]string{row[1], row[3], row[5]}, " ") != test.want {
			t.Errorf("%q instead of %s", row, test.want)
		}
	}
}

// TestExperiments: one who aims at a ratio has a reference, and the usage names all.
func TestExperiments(t *testing.T) {
	script, err := os.ReadFile("../bench.sh")
	for _, e := range experiments(run{Runs: 1, Size: gib}) {
		if err != nil || !strings.Contains(string(script), " "+e.id) {
			t.Errorf("the usage of bench.sh does not name %s: %v", e.id, err)
		}
		for _, f := range e.figures {
			if f.ratio+f.gain+f.atMost == 0 || (f.ratio > 0) != (f.reference != nil) || (f.ratio > 0) != (f.versus != "") {
				t.Errorf("%s has no aim, or one relative to nothing", f.title)
			}
		}
	}
}

func TestPublish(t *testing.T) {
	dir := t.TempDir()
	document, first, later, other := filepath.Join(dir, "performance.md"), filepath.Join(dir, "1"), filepath.Join(dir, "2"), filepath.Join(dir, "3")
	for name, v := range map[string]report{
		first: {run: run{Commit: "abc"}, Table: [][]string{{"row"}, {"one", "5 s", "–", "–", "≤ 1", "no"}, {"two", "7 s", "–", "–", "≤ 1", "no"}}},
		later: {run: run{Commit: "def"}, Table: [][]string{{"row"}, {"two", "1 s", "–", "–", "≤ 1", "yes"}}},
		other: {run: run{Machine: "another"}, Table: [][]string{{"row"}, {"two", "1 s", "–", "–", "≤ 1", "yes"}}},
	} {
		if err := writeJSON(name, v); err != nil {
			t.Fatal(err)
		}
	}
	if err := os.WriteFile(document, []byte("before\n"+tableBegins+"old\n"+tableEnds+"after\n"), 0o644); err != nil {
		t.Fatal(err)
	}
	for range 2 { // the second time, it replaces the first
		if err := publish([]string{first, later, later}, document); err != nil {
			t.Fatal(err)
		}
	}
	text, err := os.ReadFile(document)
	for _, part := range []string{"before\n" + tableBegins, tableEnds + "after\n", "commit abc", `Rows with \*: `, "| one | 5 s | – | – | ≤ 1 | no |\n", `| two\*\* | 1 s | – | – | ≤ 1 | yes |`} {
		if err != nil || strings.Count(string(text), part) != 1 {
			t.Errorf("%q is not there once: %s, %v", part, text, err)
		}
	}
	for _, wrong := range [][]string{{first, other}, {later, first}, {document}} {
		if err := publish(wrong, document); err == nil {
			t.Errorf("published %s", wrong)
		}
	}
}

func TestReferences(t *testing.T) {
	for name, measure := range map[string]reference{"small": rawSmall(load{workers: 4, bytes: kib, count: 9}), "copy": rawCopy} {
		if r, err := measure(t.Context(), t.TempDir(), nil); err != nil || r["bytes_per_second"].(float64) <= 0 {
			t.Errorf("%s: %v, %v", name, r, err)
		}
	}
	dir := t.TempDir()
	server := httptest.NewServer(http.FileServer(http.Dir(dir)))
	defer server.Close()
	if _, err := rawFiles(3, 9*mib)(t.Context(), dir, nil); err != nil {
		t.Error(err)
	}
	if r, err := readAll(t.Context(), server.URL+"/", 3, load{workers: 2, bytes: 9 * mib, count: 5}); err != nil || r["operations"] != 5.0 {
		t.Errorf("%v, %v", r, err)
	}
	if _, err := readAll(t.Context(), server.URL+"/", 4, load{workers: 2, bytes: 9 * mib, count: 5}); err == nil {
		t.Error("what is not there was read")
	}
}

// TestDraw draws what is stored.
func TestDraw(t *testing.T) {
	for _, name := range []string{"concurrency", "size", "names", "files", "chunks"} {
		var stored struct{ Plots []picture }
		text, err := os.ReadFile("../../docs/performance/" + name + ".json")
		if err := errors.Join(err, json.Unmarshal(text, &stored)); err != nil {
			t.Fatal(err)
		}
		if err := save(filepath.Join(t.TempDir(), name), run{}, stored.Plots); err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}
	if all := ticks(1000, 1e7); all[0].Label+all[10].Label+all[20].Label+all[30].Label != "1k10k100k1M" {
		t.Errorf("%v", all)
	}
}
