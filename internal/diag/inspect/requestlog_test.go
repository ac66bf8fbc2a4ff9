package inspect_test

import (
	"bytes"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/hashicorp/go-hclog"

	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/diag/inspect"
	"github.com/dfs-go/dfs-go/internal/protocol"
)

func call(trace string, code dfs.Code) inspect.Ended {
	e := inspect.Ended{Request: httptest.NewRequest("GET", "/stat", nil), Item: dfs.WholeRequest}
	if trace != "" {
		e.Request.Header.Set(protocol.HeaderTrace, trace)
	}
	if code != "" {
		e.Err = dfs.Errorf(code, "no")
	}
	return e
}

func TestLevelsOfCalls(t *testing.T) {
	for _, test := range []struct {
		route protocol.Route
		trace string
		code  dfs.Code
		want  string
	}{
		{protocol.Stat, "t1", "", "[DEBUG]"},
		{protocol.Stat, "", "", "[DEBUG]"},
		{protocol.Heartbeat, "", "", "[TRACE]"},
		{protocol.GetLeader, "t1", "", "[DEBUG]"},
		{protocol.BatchStat, "t1", "", "[TRACE]"},
		{protocol.Stat, "t1", dfs.NotFound, "[DEBUG]"},
		{protocol.Stat, "t1", dfs.NoSuchKey, "[DEBUG]"},
		{protocol.Stat, "t1", dfs.Forbidden, "[WARN]"},
		{protocol.Stat, "t1", dfs.Unavailable, "[WARN]"},
		{protocol.Stat, "", dfs.Unavailable, "[DEBUG]"},
		{protocol.Stat, "t1 \x1b[2J", dfs.Unavailable, "[DEBUG]"},
		{protocol.Stat, "t1", dfs.Internal, "[ERROR]"},
		{protocol.Stat, "", dfs.Corrupt, "[ERROR]"},
	} {
		var log bytes.Buffer
		inspect.NewRequestLog(hclog.New(&hclog.LoggerOptions{Level: hclog.Trace, Output: &log})).Record(&test.route, call(test.trace, test.code))
		if line := log.String(); !strings.Contains(line, test.want) || strings.Contains(line, "t1") != (test.trace == "t1") {
			t.Errorf("%s with trace %q and code %q: %q; want %s", test.route.Pattern, test.trace, test.code, line, test.want)
		}
	}
}

func TestNobodyFlushesTheLogWithTraces(t *testing.T) {
	var log bytes.Buffer
	requestLog, refused := inspect.NewRequestLog(hclog.New(&hclog.LoggerOptions{Output: &log})), call("t1", dfs.Unauthenticated)
	for range 10000 {
		requestLog.Record(&protocol.Stat, refused)
	}
	if lines := strings.Count(log.String(), "\n"); lines < 100 || lines > 1000 {
		t.Errorf("%d lines for 10000 refusals", lines)
	}
}

func TestCallsAllocateNothingWithoutDebug(t *testing.T) {
	requestLog, responded := inspect.NewRequestLog(hclog.New(&hclog.LoggerOptions{Output: t.Output()})), call("t1", "")
	allocations := testing.AllocsPerRun(100, func() {
		route := protocol.Stat // a DataNode has its copy on the stack
		requestLog.Record(&route, responded)
	})
	if allocations != 0 {
		t.Errorf("%v allocations", allocations)
	}
}
