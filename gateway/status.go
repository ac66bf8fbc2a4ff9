package gateway

import (
	"errors"
	"net/http"

	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
)

// errStalled is the cause of the error of a body that has come too slowly.
var errStalled = errors.New("the body has stalled")

// Status returns the HTTP status that other people's tools expect for an error. They act on it: 404
// means that nothing is there, 412 that a condition of theirs has failed, and 408, 500 and 503 that
// the same request may succeed later.
func Status(err error) int {
	switch {
	case errors.Is(err, errStalled):
		return http.StatusRequestTimeout
	case errors.Is(err, dfs.ErrTableFull):
		return http.StatusInsufficientStorage
	}
	switch code := dfs.CodeOf(err); code {
	case dfs.Unavailable, dfs.Timeout, dfs.UnknownOutcome, dfs.OverLimit, dfs.WrongCluster:
		return http.StatusServiceUnavailable
	case dfs.Conflict, dfs.Fenced, dfs.TooLate:
		return http.StatusConflict
	default:
		return protocol.StatusOf(code)
	}
}
