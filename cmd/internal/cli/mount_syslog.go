package cli

import (
	"log/syslog"
	"strings"
)

// syslogWriter sends lines of a log to syslog, or to the journal, which listens at the same socket. A mount may start
// before either of them, so each write tries to connect until a connection exists. Lines are dropped until then.
type syslogWriter struct {
	network, address string // "" for those of the system
	conn             *syslog.Writer
}

// Write implements io.Writer.
func (w *syslogWriter) Write(lines []byte) (int, error) {
	for line := range strings.Lines(string(lines)) {
		if err := w.send(line); err != nil {
			return 0, err
		}
	}
	return len(lines), nil
}

// send sends a line of hclog's form "TIME [LEVEL] TEXT" with the matching priority, and any other line as a notice.
func (w *syslogWriter) send(line string) (err error) {
	if w.conn == nil {
		if w.conn, err = syslog.Dial(w.network, w.address, syslog.LOG_DAEMON, "dfs"); err != nil {
			return err
		}
	}
	_, message, _ := strings.Cut(line, " ") // syslog adds the time itself
	switch level, _, _ := strings.Cut(message, " "); level {
	case "[ERROR]":
		return w.conn.Err(message)
	case "[WARN]":
		return w.conn.Warning(message)
	case "[INFO]":
		return w.conn.Info(message)
	case "[DEBUG]":
		return w.conn.Debug(message)
	}
	return w.conn.Notice(line)
}
