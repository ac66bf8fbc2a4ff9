package dfs

import "time"

// Bounds of what an operator may ask a running daemon for.
const (
	MaxLogLevelTime = 7 * 24 * time.Hour // that a log level holds before it falls back
	MaxProfileTime  = 30 * time.Second   // that the processor is watched for one profile
)

// CheckLogLevel accepts the names of the levels of a log.
func CheckLogLevel(name string) error {
	switch name {
	case "trace", "debug", "info", "warn", "error":
		return nil
	}
	return Errorf(Invalid, "%.40q is no log level: choose trace, debug, info, warn or error", name)
}
