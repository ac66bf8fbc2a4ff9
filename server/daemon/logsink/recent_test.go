package logsink_test

import (
	"fmt"
	"io"
	"strings"
	"testing"

	"github.com/dfs-go/dfs-go/server/daemon/logsink"
)

func TestRecentHasTheLatestWholeLines(t *testing.T) {
	sink, err := logsink.New(io.Discard, logsink.DefaultLimit)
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
		if !isEnd || before != "" && !strings.HasSuffix(before, "\n") || len(got) > logsink.RecentLimit || len(got) < min(all.Len(), logsink.RecentLimit-1100) {
			t.Fatalf("of %d bytes it has %d, which begin with %.20q", all.Len(), len(got), got)
		}
	}
}
