package sites

import (
	"fmt"
	"sync"
	"time"

	"github.com/dfs-go/dfs-go/cmd/internal/cli/subcommand"
	"github.com/dfs-go/dfs-go/health"
	"github.com/dfs-go/dfs-go/offsite"
)

// showProgress prints a line at intervals until stop is called: often on a terminal, seldom in a
// log. The format takes a count and a size.
func showProgress(r *subcommand.Run, format string) (progress *offsite.Progress, stop func()) {
	progress = new(offsite.Progress)
	interval := 30 * time.Second
	if subcommand.IsTerminal(r.Stderr) {
		interval = 3 * time.Second
	}
	ticker := time.NewTicker(interval)
	done := make(chan struct{})
	var printer sync.WaitGroup
	printer.Go(func() {
		var previousBytes int64
		for {
			select {
			case <-done:
				return
			case <-ticker.C:
			}
			bytes := progress.Bytes.Load()
			perSecond := (bytes - previousBytes) / int64(interval/time.Second)
			r.Notice(fmt.Sprintf(format+", %s/s", progress.Items.Load(), health.Size(bytes), health.Size(perSecond)))
			previousBytes = bytes
		}
	})
	return progress, func() {
		ticker.Stop()
		close(done)
		printer.Wait()
	}
}
