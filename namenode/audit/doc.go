// Package audit writes an audit log: a line of JSON for each request.
//
// Deprecated: It remains for programs written against 0.2.0 and 0.3.0. Set
// namenode.Config.AuditFile.
package audit

import (
	"github.com/hashicorp/go-hclog"

	"github.com/dfs-go/dfs-go/internal/auth/audit"
)

// DefaultSize is the size in bytes at which the file is rotated.
const DefaultSize = audit.DefaultSize

// Log is an audit log.
type Log = audit.Log

// Record is one request.
type Record = audit.Record

// Open opens the log at path, to be rotated at limit bytes.
func Open(path string, limit int64, logger hclog.Logger) (*Log, error) {
	return audit.Open(path, limit, logger)
}
