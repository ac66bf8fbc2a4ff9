package files

import (
	"context"

	"github.com/vbauerster/mpb/v8"
	"github.com/vbauerster/mpb/v8/decor"

	"github.com/dfs-go/dfs-go/cmd/internal/cli/display"
	"github.com/dfs-go/dfs-go/cmd/internal/cli/subcommand"
)

// progress is a bar on the terminal. A nil progress shows nothing.
type progress struct {
	container *mpb.Progress
	bar       *mpb.Bar
}

func showsProgress(r *subcommand.Run) bool { return !r.Quiet && subcommand.IsTerminal(r.Stderr) }

// newProgress shows a bar on stderr if that is a terminal. The size is below
// zero when it is not known.
func newProgress(ctx context.Context, r *subcommand.Run, name string, size int64) *progress {
	if !showsProgress(r) {
		return nil
	}
	container := mpb.NewWithContext(ctx, mpb.WithOutput(r.Stderr), mpb.WithWidth(40))
	// A total given here would complete the bar by itself, and a source that
	// turned out shorter would never end it.
	bar := container.AddBar(0,
		mpb.PrependDecorators(decor.Name(display.Line(name), decor.WCSyncSpaceR), decor.CountersKibiByte("% .1f / % .1f", decor.WCSyncSpace)),
		mpb.AppendDecorators(decor.Percentage(decor.WCSyncSpace), decor.AverageSpeed(decor.SizeB1024(0), "% .1f", decor.WCSyncSpace), decor.AverageETA(decor.ET_STYLE_GO, decor.WCSyncSpace)),
	)
	bar.SetTotal(max(size, 0), false)
	return &progress{container: container, bar: bar}
}

func (p *progress) add(bytes int64) {
	if p != nil {
		p.bar.IncrInt64(bytes)
	}
}

// end leaves a full bar behind when all went well, and none otherwise.
func (p *progress) end(err error) {
	if p == nil {
		return
	}
	if err == nil {
		p.bar.SetTotal(-1, true) // what was counted is all there was
	} else {
		p.bar.Abort(true)
	}
	p.container.Wait()
}
