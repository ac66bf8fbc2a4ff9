package display

import (
	"fmt"
	"io"
	"strings"
	"text/tabwriter"
)

// Table prints rows in columns.
type Table struct {
	w   *tabwriter.Writer
	err error
}

// NewTable makes a Table that prints to w.
func NewTable(w io.Writer) *Table {
	return &Table{w: tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)}
}

// Row adds a row. A cell that is empty shows a dash.
func (t *Table) Row(cells ...any) {
	texts := make([]string, len(cells))
	for i, cell := range cells {
		texts[i] = Line(fmt.Sprint(cell))
		if texts[i] == "" {
			texts[i] = "-"
		}
	}
	if _, err := fmt.Fprintln(t.w, strings.Join(texts, "\t")); err != nil && t.err == nil {
		t.err = err
	}
}

// Flush prints the rows.
func (t *Table) Flush() error {
	if err := t.w.Flush(); err != nil {
		return err
	}
	return t.err
}
