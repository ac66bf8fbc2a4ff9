package dfs

import "time"

// Bounds of what an operator may ask a running daemon for.
const (
	MaxLogLevelTime = 7 * 24 * time.Hour // how long a temporary log level may last
	MaxProfileTime  = 30 * time.Second   // how long a CPU profile may sample
)

// CheckLogLevel accepts the names of the levels of a log.
func CheckLogLevel(name string) error {
	switch name {
	case "trace", "debug", "info", "warn", "error":
		return nil
	}
	return Errorf(Invalid, "%.40q is no log level: choose trace, debug, info, warn or error", name)
}
