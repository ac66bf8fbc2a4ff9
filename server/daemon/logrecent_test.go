package daemon_test

import (
	"fmt"
	"io"
	"strings"
	"testing"

	"github.com/dfs-go/dfs-go/server/daemon"
)

func TestRecentHasTheLatestWholeLines(t *testing.T) {
	sink, err := daemon.NewLogSink(io.Discard, daemon.DefaultLogLimit)
	if err != nil {
		t.Fatal(err)
	}
	defer sink.Close(0)
	var all strings.Builder
	for i := range 3000 {
		fmt.Fprintf(io.MultiWriter(sink, &all), "%d %s\n", i, strings.Repeat("x", 1000))
		if i%500 != 0 {
			continue
		}
		got := string(sink.Recent())
		before, isEnd := strings.CutSuffix(all.String(), got)
		if !isEnd || before != "" && !strings.HasSuffix(before, "\n") || len(got) > daemon.RecentLogLimit || len(got) < min(all.Len(), daemon.RecentLogLimit-1100) {
			t.Fatalf("of %d bytes it has %d, which begin with %.20q", all.Len(), len(got), got)
		}
	}
}
