package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/text/language"
	"golang.org/x/text/message"
)

// report is all that a run has shown.
type report struct {
	run
	Table        [][]string    `json:"table"` // with its header
	Measurements []measurement `json:"measurements"`
}

// measurement is an experiment that was carried out: the results of each run, by
// whom they are of.
type measurement struct {
	ID      string               `json:"id"`
	Failure string               `json:"failure,omitempty"`
	Results map[string][]results `json:"results"`
}

// row has the cells of a figure: medians, and whether the aim is met.
func (m *measurement) row(f figure) []string {
	own, other, met := m.median(ours, f), m.median(others, f), "yes"
	switch {
	case m.Failure != "":
		met = "failed"
	case own == 0:
		met = "not measured"
	case own < float64(f.atLeast), f.atMost > 0 && own > f.atMost:
		met = "no"
	case f.ratio > 0 && other == 0, f.gain > 0 && m.median(previous, f) == 0:
		met = "no reference"
	case f.ratio > 0 && own/other < f.ratio, own < f.gain*m.median(previous, f):
		met = "no"
	}
	aim := fmt.Sprintf("≤ %g", f.atMost)
	if f.ratio > 0 {
		aim = fmt.Sprintf("≥ %g ×", f.ratio)
	}
	if f.gain > 0 {
		aim = fmt.Sprintf("≥ %g × the first release", f.gain)
	}
	if f.atLeast > 0 { // beside a ratio
		aim += ", ≥ " + thousands(f.atLeast)
	}
	reference := quantity(other, f.unit)
	if f.versus != "" {
		reference += " (" + f.versus + ")"
	}
	gain := ratio(own, m.median(previous, f))
	if f.atMost > 0 { // less is better
		gain = ratio(m.median(previous, f), own)
	}
	return []string{f.title, quantity(own, f.unit), reference, ratio(own, other), aim, met, gain}
}

// median is the middle one of all runs, of an even number the mean of both.
func (m *measurement) median(side string, f figure) float64 {
	var values []float64
	for _, run := range m.Results[side] {
		if v := run.value(f.of, f.field, f.unit); v > 0 {
			values = append(values, v)
		}
	}
	if len(values) == 0 {
		return 0
	}
	slices.Sort(values)
	return (values[(len(values)-1)/2] + values[len(values)/2]) / 2
}

func ratio(a, b float64) string {
	if a == 0 || b == 0 {
		return "–"
	}
	return fmt.Sprintf("%.2f", a/b)
}

// quantity has three significant digits.
func quantity(v float64, unit string) string {
	if v == 0 {
		return "–"
	}
	if v >= 99.95 {
		return thousands(int64(v+0.5)) + " " + unit
	}
	return fmt.Sprintf("%#.3g %s", v, unit)
}

func thousands(n int64) string { return message.NewPrinter(language.English).Sprint(n) }

// size writes bytes for people.
func size(bytes int64) string {
	unit := 0
	for ; unit < 3 && bytes%kib == 0; unit++ {
		bytes /= kib
	}
	return fmt.Sprint(bytes) + []string{" B", " KiB", " MiB", " GiB"}[unit]
}

// writeJSON writes a file whole or not at all.
func writeJSON(name string, v any) error {
	text, err := json.MarshalIndent(v, "", " ")
	if err := errors.Join(err, os.MkdirAll(filepath.Dir(name), 0o755), os.WriteFile(name+".tmp", text, 0o644)); err != nil {
		return err
	}
	return os.Rename(name+".tmp", name)
}

func readReport(name string) (r report, err error) {
	text, err := os.ReadFile(name)
	if err == nil && (json.Unmarshal(text, &r) != nil || len(r.Table) < 2) {
		err = fmt.Errorf("%s is not the result of a run of this program", name)
	}
	return r, err
}

const tableBegins, tableEnds = "<!-- the table: scripts/bench.sh publish -->\n", "<!-- end of the table -->\n"

// publish puts the table of a run into a document. Rows of later runs on the same
// machine take the place of those with the same title, and are marked.
func publish(names []string, document string) error {
	r, err := readReport(names[0])
	if err != nil {
		return err
	}
	kind := map[bool]string{false: "Full size.", true: "Provisional: a quick run with smaller sizes."}[r.Quick]
	table := fmt.Sprintf("%s, commit %s. %s Medians of %d runs; %s. Load before: %s.", r.Time.Format("2006-01-02 15:04 MST"), r.Commit, kind, r.Runs, r.Machine, r.Load)
	for i, name := range names[1:] {
		later, err := readReport(name)
		if err != nil {
			return err
		}
		if r.Machine != later.Machine || later.Previous != r.Previous {
			return fmt.Errorf("%s was made on another machine, or compares with another revision", name)
		}
		mark := strings.Repeat(`\*`, i+1)
		table += fmt.Sprintf(" Rows with %s: %s, commit %s, medians of %d runs.", mark, later.Time.Format("2006-01-02 15:04 MST"), later.Commit, later.Runs)
		for _, row := range later.Table[1:] {
			at := slices.IndexFunc(r.Table, func(old []string) bool { return strings.TrimRight(old[0], `\*`) == row[0] })
			if at < 0 {
				return fmt.Errorf("%s has a row %q that the first run has not: it was of another size", name, row[0])
			}
			row[0] += mark
			r.Table[at] = row
		}
	}
	table += "\n\n"
	for i, cells := range r.Table {
		table += "| " + strings.Join(cells, " | ") + " |\n"
		if i == 0 {
			table += "|" + strings.Repeat("---|", len(cells)) + "\n"
		}
	}
	text, err := os.ReadFile(document)
	before, rest, _ := strings.Cut(string(text), tableBegins)
	_, after, found := strings.Cut(rest, tableEnds)
	if err != nil || !found {
		return errors.Join(err, fmt.Errorf("%s has no place for the table, between %s and %s", document, tableBegins, tableEnds))
	}
	return os.WriteFile(document, []byte(before+tableBegins+table+tableEnds+after), 0o644)
}
