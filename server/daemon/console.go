package daemon

import (
	"fmt"
	"io"
	"os"

	"github.com/hashicorp/go-hclog"
	"github.com/spf13/pflag"

	"github.com/dfs-go/dfs-go/server/roles"
)

// Console is where a run prints, and what it says of its version.
type Console struct {
	Stdout, Stderr *io.Writer // OpenLogs replaces both
	Version        string
	ClientFlags    func(*pflag.FlagSet) roles.Connect // see roles.Loader

	sinks []*LogSink
	undo  func() // restores the output of the standard package log; may be nil
}

// Loader returns what reads the settings of the roles. It prints where the Console does now.
func (c *Console) Loader() *roles.Loader {
	return &roles.Loader{Stdout: *c.Stdout, Version: c.Version, Logger: c.Logger, ClientFlags: c.ClientFlags}
}

// OpenLogs puts a LogSink in front of both outputs, so that a stalled reader cannot
// block the daemon. The caller must call CloseLogs.
func (c *Console) OpenLogs() error {
	for _, output := range []*io.Writer{c.Stdout, c.Stderr} {
		sink, err := NewLogSink(*output, DefaultLogLimit)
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

// Logger returns the log of a daemon. With the format json, all else that the process writes to
// standard error is JSON from now on, too.
func (c *Console) Logger(name, level, format string) hclog.Logger {
	json := format == "json"
	if sink, ok := (*c.Stderr).(*LogSink); ok && json {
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

// DroppedLines counts the lines of the log that nobody has read in time.
func (c *Console) DroppedLines() (lines uint64) {
	for _, sink := range c.sinks {
		lines += sink.Dropped()
	}
	return lines
}

// RecentLines returns the latest lines of the log, which goes to Stderr. OpenLogs comes first.
func (c *Console) RecentLines() []byte { return c.sinks[len(c.sinks)-1].Recent() }
