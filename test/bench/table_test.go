package bench

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestCells(t *testing.T) {
	for _, test := range []struct {
		aim           aim
		ours, one, of []float64 // the turns of the product and of two peers
		want          string
	}{
		{timesPeer(0.8), []float64{90, 80, 10}, []float64{100, 100}, []float64{5}, "80 (0.80)<br>10–90|100|5|≥ 0.8 ×: met"},
		{timesPeer(0.8), []float64{90, 68}, []float64{100}, nil, "79 (0.79)<br>68–90|100||≥ 0.8 ×: missed"},
		{timesPeer(2), []float64{1234567.4}, nil, nil, "1,234,567|||≥ 2 ×: no peer"},
		{below("one"), []float64{300}, []float64{400}, []float64{200}, "300 (1.50)|400|200|≤ 1 × one: met"},
		{below("other"), []float64{300}, []float64{400}, []float64{200}, "300 (1.50)|400|200|≤ 1 × other: missed"},
		{below("other"), []float64{300}, []float64{400}, nil, "300 (0.75)|400||≤ 1 × other: no peer"},
		{times(2, "other"), []float64{300}, []float64{400}, []float64{100}, "300 (0.75)|400|100|≥ 2 × other: met"},
		{checkAgainst(0.7, "one"), []float64{300}, []float64{400}, nil, "300 (0.75)|400||≤ 0.7 × one: missed (0.75)"},
		{atMost(64), []float64{64}, nil, nil, "64|||≤ 64: met"},
		{atLeast(0.9), []float64{0.8444}, []float64{0.7}, nil, "0.844 (1.21)|0.7||≥ 0.9: missed"},
		{lessIsBetter, nil, []float64{0.001}, nil, "|0||"},
	} {
		var r results
		for column, values := range map[string][]float64{"ours": test.ours, "one": test.one, "other": test.of} {
			for _, value := range values {
				r.Figures = append(r.Figures, figure{Row: "row", Column: column, Peer: column != "ours", Value: value, Aim: test.aim})
			}
		}
		if got := strings.Join(r.cells("row", []string{"ours", "one", "other"})[1:], "|"); got != test.want {
			t.Errorf("%s; want %s", got, test.want)
		}
	}
}

func TestRowsSayHowToReadThem(t *testing.T) {
	r := results{Figures: []figure{
		{Row: "size of the file", Column: "ours", Value: 8},
		{Row: "size of the file", Column: "peer", Peer: true, Value: 8},
		{Row: "latency", Column: "ours", Value: 2, Aim: lessIsBetter},
		{Row: "latency", Column: "peer", Peer: true, Value: 4, Aim: lessIsBetter},
		{Row: "latency", Column: "not durable", Peer: true, Apart: true, Value: 1, Aim: lessIsBetter},
	}}
	const want = "| size of the file | 8 | 8 |  |\n| latency ↓ | 2 (0.50) | 4 | 1 |\n"
	if got := r.table(false, false); !strings.HasSuffix(got, want) {
		t.Errorf("%q; want it to end in %q", got, want)
	}
}

func TestAFoldedTableHasOnlyTheProductsCells(t *testing.T) {
	r := results{Folded: true, Figures: []figure{
		{Row: "S3: put", Column: "ours", Value: 6},
		{Row: "S3: put, requests", Column: "ours", Value: 2, Aim: checkAtMost(0)},
		{Row: "S3: get", Column: "ours", Value: 9},
		{Row: "ZIP: get", Column: "ours", Value: 5},
		{Row: "S3: put", Column: "peer", Peer: true, Value: 3},
		{Row: "S3: move", Column: "peer", Peer: true, Value: 1},
	}}
	const want = "\n|  | put | get |\n|---|---|---|\n| S3 | 6 (2.00) | 9 |\n| ZIP |  | 5 |\n"
	if got := r.table(false, false); got != want {
		t.Errorf("%q; want %q", got, want)
	}
}

func TestChecksStayOutOfTheManual(t *testing.T) {
	r := results{Figures: []figure{
		{Row: "speed", Column: "ours", Value: 5},
		{Row: "growth", Column: "ours", Value: 3, Aim: checkAtMost(2)},
	}}
	if got := r.table(false, false); !strings.HasSuffix(got, "| speed | 5 |\n") {
		t.Errorf("the manual gets %q; want it to end with the speed", got)
	}
	if got := r.table(true, false); !strings.HasSuffix(got, "| growth ↓ | 3 | ≤ 2: missed |\n") {
		t.Errorf("whoever measures gets %q; want it to end with the missed check", got)
	}
}

func TestTablesReplaceTheirPlaces(t *testing.T) {
	dir := t.TempDir()
	document := filepath.Join(dir, "page.md")
	if err := os.WriteFile(document, []byte("before\n<!-- table: a -->\nold\n<!-- end -->\nafter\n<!-- table: failed -->\n<!-- end -->\n"), 0o644); err != nil {
		t.Fatal(err)
	}
	dated := filepath.Join(dir, "dated.md")
	const introduction = "All is of commit abc, on small.\n## One\n| `scripts/bench.sh listed` | what it measures |\n"
	if err := os.WriteFile(dated, []byte(introduction+"<!-- table: b -->\n<!-- end -->\n"), 0o644); err != nil {
		t.Fatal(err)
	}
	figures := []figure{{Row: "speed", Column: "ours", Value: 5, Aim: atLeast(1)}}
	for _, r := range []results{
		{Workload: "a", Commit: "abc", Machine: "small", Turns: 3, Complete: true, Figures: figures},
		{Workload: "b", Commit: "abc", Machine: "small", Turns: 1, Complete: true, Figures: figures},
		{Workload: "failed", Figures: figures},
		{Workload: "listed", Complete: true, Figures: figures},
		{Workload: "placeless", Complete: true, Figures: figures},
	} {
		if err := r.save(dir); err != nil {
			t.Fatal(err)
		}
	}
	for _, name := range []string{"a", "a", "b", "listed", "failed", "placeless", "missing"} {
		if err := publish([]string{dated, document}, []string{filepath.Join(dir, name+".json")}); (err == nil) != (name == "a" || name == "b" || name == "listed") {
			t.Errorf("publish %s: %v", name, err)
		}
	}
	const table = "\n|  | ours |\n|---|---|\n| speed | 5 |\n<!-- end -->\n"
	for page, want := range map[string]string{
		document: "before\n<!-- table: a -->\nMedians and ranges of 3 runs at commit abc, on small.\n" + table + "after\n<!-- table: failed -->\n<!-- end -->\n",
		dated:    introduction + "<!-- table: b -->\n" + table,
	} {
		if got, err := os.ReadFile(page); err != nil || string(got) != want {
			t.Errorf("%q, %v; want %q", got, err, want)
		}
	}
}
