package bench

import (
	"encoding/json"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"
)

// results are all figures of one workload, and the content of its file.
type results struct {
	Workload string    `json:"workload"`
	Time     time.Time `json:"time"`
	Commit   string    `json:"commit"`
	Machine  string    `json:"machine"`
	Quick    bool      `json:"quick"`
	Turns    int       `json:"turns"`
	Complete bool      `json:"complete"` // all turns have run, and none has failed
	Figures  []figure  `json:"figures"`
	// Folded gives the manual only the product's cells: a row "LINE: COLUMN" becomes one cell of its table.
	Folded bool `json:"folded,omitempty"`
}

// figure is one measurement. The row names its unit.
type figure struct {
	Row    string  `json:"row"`
	Column string  `json:"column"`
	Peer   bool    `json:"peer,omitempty"`
	Apart  bool    `json:"apart,omitempty"` // a peer that no ratio refers to
	Value  float64 `json:"value"`
	Aim    aim     `json:"aim,omitzero"`
}

// aim is a direction for a figure of the product.
type aim struct {
	Bound    float64 `json:"bound,omitempty"`    // 0: there is none
	Relative bool    `json:"relative,omitempty"` // the bound is for the ratio to the best peer
	Peer     string  `json:"peer,omitempty"`     // or to this one
	Less     bool    `json:"less,omitempty"`     // less is better, and the bound is an upper one
	Check    bool    `json:"check,omitempty"`    // the row only checks the run, and the manual leaves it out
}

func atLeast(bound float64) aim            { return aim{Bound: bound} }
func atMost(bound float64) aim             { return aim{Bound: bound, Less: true} }
func timesPeer(ratio float64) aim          { return aim{Bound: ratio, Relative: true} }
func times(ratio float64, peer string) aim { return aim{Bound: ratio, Relative: true, Peer: peer} }
func below(peer string) aim                { return aim{Bound: 1, Relative: true, Peer: peer, Less: true} }
func checkAtMost(bound float64) aim        { return aim{Bound: bound, Less: true, Check: true} }

// checkAgainst bounds the ratio of a cost to that in a column. With 0 the row has no aim.
func checkAgainst(ratio float64, column string) aim {
	return aim{Bound: ratio, Relative: true, Peer: column, Less: true, Check: true}
}

var lessIsBetter = aim{Less: true}

func (r *results) save(dir string) error {
	text, err := json.MarshalIndent(r, "", " ")
	if err != nil {
		return err
	}
	name := filepath.Join(dir, r.Workload+".json")
	if err := os.WriteFile(name+".tmp", text, 0o644); err != nil {
		return err
	}
	return os.Rename(name+".tmp", name)
}

// cell returns a figure whose value is the median of all turns.
func (r *results) cell(row, column string) (f figure, found bool) {
	f, values := r.turnsOf(row, column)
	if len(values) == 0 {
		return f, false
	}
	f.Value = median(values)
	return f, true
}

func (r *results) turnsOf(row, column string) (last figure, values []float64) {
	for _, one := range r.Figures {
		if one.Row == row && one.Column == column {
			last = one
			values = append(values, one.Value)
		}
	}
	return last, values
}

// spread returns the least and the greatest value of all turns, or "" if they read the same.
func (r *results) spread(row, column string) string {
	_, values := r.turnsOf(row, column)
	least, greatest := number(slices.Min(values)), number(slices.Max(values))
	if least == greatest {
		return ""
	}
	return "<br>" + least + "–" + greatest
}

func median(values []float64) float64 {
	sorted := slices.Sorted(slices.Values(values))
	return (sorted[(len(sorted)-1)/2] + sorted[len(sorted)/2]) / 2
}

// table is Markdown, with rows and columns in the order of their first figures. Aims and checks are
// for whoever measures; the manual has none.
func (r *results) table(withAims, withOrigin bool) string {
	var rows, columns []string
	var hasAims bool
	for _, f := range r.Figures {
		if f.Aim.Check && !withAims {
			continue
		}
		if !slices.Contains(rows, f.Row) {
			rows = append(rows, f.Row)
		}
		if !slices.Contains(columns, f.Column) {
			columns = append(columns, f.Column)
		}
		hasAims = hasAims || !f.Peer && f.Aim.Bound > 0
	}
	header := append([]string{""}, columns...)
	if withAims && hasAims {
		header = append(header, "aim")
	}
	var lines [][]string
	for _, row := range rows {
		lines = append(lines, r.cells(row, columns)[:len(header)])
	}
	if r.Folded && !withAims {
		header, lines = fold(lines)
	}
	text := r.caption(withOrigin) + "\n" + tableLine(header) + "|" + strings.Repeat("---|", len(header)) + "\n"
	for _, line := range lines {
		text += tableLine(line)
	}
	return text
}

const foldAt = ": "

// fold arranges the first cells of some lines by the two halves of their titles. It leaves out empty cells.
func fold(long [][]string) (header []string, lines [][]string) {
	long = slices.DeleteFunc(long, func(cells []string) bool { return cells[1] == "" })
	header = []string{""}
	for _, cells := range long {
		if _, column, _ := strings.Cut(cells[0], foldAt); !slices.Contains(header, column) {
			header = append(header, column)
		}
	}
	for _, cells := range long {
		title, column, _ := strings.Cut(cells[0], foldAt)
		if len(lines) == 0 || lines[len(lines)-1][0] != title {
			lines = append(lines, append([]string{title}, make([]string, len(header)-1)...))
		}
		lines[len(lines)-1][slices.Index(header, column)] = cells[1]
	}
	return header, lines
}

func tableLine(cells []string) string { return "| " + strings.Join(cells, " | ") + " |\n" }

func (r *results) origin() string { return fmt.Sprintf("commit %s, on %s", r.Commit, r.Machine) }

// caption is a line that says how the figures came about. It is empty for one full run on a page that names its origin.
func (r *results) caption(withOrigin bool) string {
	if r.Turns <= 1 && !r.Quick && !withOrigin {
		return ""
	}
	text := "One run"
	if r.Turns > 1 {
		text = fmt.Sprintf("Medians and ranges of %d runs", r.Turns)
	}
	if withOrigin {
		text += " at " + r.origin()
	}
	if r.Quick {
		text += ", with `quick`"
	}
	return text + ".\n"
}

// cells returns the title, a cell for each column, and the verdicts on the aims.
func (r *results) cells(row string, columns []string) []string {
	var peers []float64
	for _, column := range columns {
		if f, found := r.cell(row, column); found && f.Peer && !f.Apart && f.Value > 0 {
			peers = append(peers, f.Value)
		}
	}
	cells := []string{row}
	if slices.ContainsFunc(r.Figures, func(f figure) bool { return f.Row == row && f.Aim.Less }) {
		cells[0] += " ↓"
	}
	isSetting := strings.HasPrefix(row, "size of ") // it is the same for all systems, so a ratio says nothing
	var verdicts []string
	for _, column := range columns {
		f, found := r.cell(row, column)
		if !found {
			cells = append(cells, "")
			continue
		}
		text, ratio := number(f.Value), math.NaN()
		if !f.Peer && len(peers) > 0 && !isSetting {
			ratio = f.Value / slices.Max(peers)
			if f.Aim.Less {
				ratio = f.Value / slices.Min(peers)
			}
			text += fmt.Sprintf(" (%.2f)", ratio)
		}
		cells = append(cells, text+r.spread(row, column))
		if f.Aim.Peer != "" {
			ratio = math.NaN()
			if named, found := r.cell(row, f.Aim.Peer); found {
				ratio = f.Value / named.Value
			}
		}
		if !f.Peer && f.Aim.Bound > 0 {
			verdicts = append(verdicts, f.Aim.verdict(f.Value, ratio))
		}
	}
	return append(cells, strings.Join(verdicts, "; "))
}

func (a aim) verdict(value, ratio float64) string {
	text := fmt.Sprintf("≥ %g", a.Bound)
	if a.Less {
		text = fmt.Sprintf("≤ %g", a.Bound)
	}
	if a.Relative {
		text, value = strings.TrimSpace(text+" × "+a.Peer), ratio
	}
	if math.IsNaN(value) {
		return text + ": no peer"
	}
	result := ": missed"
	if a.Less && value <= a.Bound || !a.Less && value >= a.Bound {
		result = ": met"
	}
	if a.Check && a.Relative { // no cell has this ratio
		result += fmt.Sprintf(" (%.2f)", value)
	}
	return text + result
}

// number has three significant digits below 100, and commas between thousands.
func number(value float64) string {
	if math.Abs(value) < 0.005 {
		return "0"
	}
	if math.Abs(value) < 99.95 {
		return strconv.FormatFloat(value, 'g', 3, 64)
	}
	digits := strconv.FormatFloat(value, 'f', 0, 64)
	for at := len(digits) - 3; at > 0 && digits[at-1] != '-'; at -= 3 {
		digits = digits[:at] + "," + digits[at:]
	}
	return digits
}

// publish replaces the tables of these results files in the pages that have their places, or changes nothing.
func publish(pages, files []string) error {
	texts := make([]string, len(pages))
	for i, page := range pages {
		content, err := os.ReadFile(page)
		if err != nil {
			return err
		}
		texts[i] = string(content)
	}
	for _, file := range files {
		r, err := loadComplete(file)
		if err != nil {
			return err
		}
		if !r.placeIn(texts) && !r.listedIn(texts) {
			return fmt.Errorf("no page has a place for the table %s: add the lines %q and %q", r.Workload, r.marker(), endMarker)
		}
	}
	for i, page := range pages {
		if err := os.WriteFile(page, []byte(texts[i]), 0o644); err != nil {
			return err
		}
	}
	return nil
}

func loadComplete(file string) (*results, error) {
	stored, err := os.ReadFile(file)
	if err != nil {
		return nil, err
	}
	r := new(results)
	if err := json.Unmarshal(stored, r); err != nil {
		return nil, fmt.Errorf("%s: %w", file, err)
	}
	if !r.Complete || len(r.Figures) == 0 {
		return nil, fmt.Errorf("%s is of a run that failed, was skipped or was interrupted: repeat it, or remove the file", file)
	}
	return r, nil
}

const endMarker = "<!-- end -->\n"

func (r *results) marker() string { return "<!-- table: " + r.Workload + " -->\n" }

// placeIn replaces the table in the first text that has its place. The caption leaves out the
// commit and the machine if the page names them above its first section.
func (r *results) placeIn(texts []string) bool {
	for i, text := range texts {
		before, rest, _ := strings.Cut(text, r.marker())
		if _, after, found := strings.Cut(rest, endMarker); found {
			introduction, _, _ := strings.Cut(before, "\n## ")
			texts[i] = before + r.marker() + r.table(false, !strings.Contains(introduction, r.origin())) + endMarker + after
			return true
		}
	}
	return false
}

// listedIn tells whether a text has a row with only the command of the workload, in place of its table.
func (r *results) listedIn(texts []string) bool {
	row := "\n| `scripts/bench.sh " + r.Workload + "` |"
	return slices.ContainsFunc(texts, func(text string) bool { return strings.Contains(text, row) })
}
