package daemon

import (
	"fmt"
	"io"
	"os"

	"github.com/hashicorp/go-hclog"
	"github.com/spf13/cobra"

	"github.com/dfs-go/dfs-go/cmd/internal/daemon/logsink"
)

// Console is where a run prints, and what it says of its version.
type Console struct {
	Stdout, Stderr *io.Writer // OpenLogs replaces both
	Version        string
	// NewRoot makes a command with the flags by which a gateway finds its cluster, and what reads
	// them. loadGateway sets those flags, so they are not the ones of this run.
	NewRoot func() (*cobra.Command, Connect)

	sinks []*logsink.Sink
	undo  func() // takes from the libraries where they log to
}

// OpenLogs puts a Sink before both outputs: nobody who does not read them can
// hold up a daemon. CloseLogs is to follow.
func (c *Console) OpenLogs() error {
	for _, output := range []*io.Writer{c.Stdout, c.Stderr} {
		sink, err := logsink.New(*output, logsink.DefaultLimit)
		if err != nil {
			return fmt.Errorf("the log cannot be written: %w", err)
		}
		if *output == io.Writer(os.Stderr) { // this run is the process
			c.undo = sink.TakeStandardLog()
		}
		c.sinks = append(c.sinks, sink)
		*output = sink
	}
	return nil
}

// logger returns the log of a daemon. With the format json, all else that the process writes to
// standard error is JSON from now on, too.
func (c *Console) logger(name, level, format string) hclog.Logger {
	json := format == "json"
	if sink, ok := (*c.Stderr).(*logsink.Sink); ok && json {
		sink.UseJSON()
	}
	return hclog.New(&hclog.LoggerOptions{Name: name, Level: hclog.LevelFromString(level), JSONFormat: json, Output: *c.Stderr})
}

// CloseLogs writes what is still to be written, if somebody reads it.
func (c *Console) CloseLogs() {
	if c.undo != nil {
		c.undo()
	}
	for _, sink := range c.sinks {
		sink.Close(flushTimeout)
	}
}

// droppedLines counts the lines of the log that nobody has read in time.
func (c *Console) droppedLines() (lines uint64) {
	for _, sink := range c.sinks {
		lines += sink.Dropped()
	}
	return lines
}

// recentLines returns the latest lines of the log, which goes to Stderr. OpenLogs comes first.
func (c *Console) recentLines() []byte { return c.sinks[len(c.sinks)-1].Recent() }
