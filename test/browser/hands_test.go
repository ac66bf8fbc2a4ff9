//go:build linux

package browser

import (
	"bytes"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"testing"

	"github.com/chromedp/cdproto/emulation"
	"github.com/chromedp/cdproto/input"
	"github.com/chromedp/chromedp"

	"github.com/dfs-go/dfs-go/test/testbed/faults"
)

func TestMain(m *testing.M) {
	flag.Parse()
	if faults.Binary() == "" { // this module lacks what it takes to build one
		fmt.Fprintln(os.Stderr, "run 'make suite NAME=browser', or name a dfs with -binary")
		os.Exit(1)
	}
	os.Exit(faults.Main(m))
}

var turn sync.Mutex

// takeTurn is for tests that keep a browser busy. They run one at a time, beside TestTroubles, which mostly waits.
func takeTurn(t *testing.T) {
	t.Parallel()
	turn.Lock()
	t.Cleanup(turn.Unlock)
}

type step struct {
	name string
	do   func()
}

func perform(t *testing.T, steps []step) {
	for _, s := range steps {
		t.Log(s.name)
		s.do()
	}
}

// setMayFail replaces the origins whose requests may fail.
func (b *Tab) setMayFail(origins []string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.mayFail = origins
}

// click moves the mouse to the link or control that has a text or a label, and clicks there. It aims
// again if that has moved meanwhile, as when a card above it has loaded.
func (b *Tab) click(within, label string) {
	b.t.Helper()
	b.waitUntil("a click to hit "+label+" in "+within, func() bool {
		b.clickOnce(within, label)
		return eval[bool](b, `window.clickHasHit`)
	})
}

// clickOnce evaluates nothing after the click. The page does not get one that misses.
func (b *Tab) clickOnce(within, label string) {
	b.t.Helper()
	var at []float64
	b.waitUntil(label+" in "+within, func() bool {
		at = eval[[]float64](b, `((selector, label) => {
			const wanted = e => e.matches?.(selector) && (e.ariaLabel ?? e.textContent) === label;
			const e = [...document.querySelectorAll(selector)].find(wanted);
			if (!e) return [];
			removeEventListener('click', window.judgeClick, true);
			window.clickHasHit = false;
			window.judgeClick = event => {
				window.clickHasHit = event.composedPath().some(wanted);
				if (window.clickHasHit) return;
				event.preventDefault();
				event.stopPropagation();
			};
			addEventListener('click', window.judgeClick, {capture: true, once: true});
			e.scrollIntoView({block: 'center'});
			const box = e.getBoundingClientRect();
			return [box.x + box.width / 2, box.y + box.height / 2];
		})(%s + ' :is(a, button, label, input)', %s)`, within, label)
		return len(at) > 0
	})
	run(b, chromedp.MouseClickXY(at[0], at[1]))
}

// submit fills the fields of the dialog, as pairs of name and text, and confirms.
func (b *Tab) submit(confirm string, fields ...string) {
	b.t.Helper()
	for i := 0; i < len(fields); i += 2 {
		b.fill("dialog [name="+fields[i]+"]", fields[i+1])
	}
	b.click("dialog", confirm)
}

// respond submits the dialog, and waits for its end.
func (b *Tab) respond(confirm string, fields ...string) {
	b.t.Helper()
	b.submit(confirm, fields...)
	b.waitUntil("the end of the dialog", func() bool {
		return eval[bool](b, `document.querySelector('dialog [type=submit]')?.textContent !== %s`, confirm)
	})
}

// visit goes to a view, and waits until it has all that it asks for.
func (b *Tab) visit(fragment string) {
	b.t.Helper()
	eval[string](b, `location.hash = %s`, fragment)
	b.settle()
}

func (b *Tab) settle() {
	b.t.Helper()
	b.waitUntil("the view to load", func() bool {
		return eval[bool](b, `document.querySelector('.view').dataset.key === location.hash && !document.querySelector('[aria-busy]')`)
	})
}

func (b *Tab) names() []string {
	b.t.Helper()
	return eval[[]string](b, `[...document.querySelectorAll('.entry bdi')].map(e => e.textContent)`)
}

// drop drags local files and directories onto the page.
func (b *Tab) drop(files ...string) {
	b.t.Helper()
	for _, step := range []input.DispatchDragEventType{"dragEnter", "dragOver", "drop"} {
		_, err := chromedp.Call(b.ctx, input.DispatchDragEvent, input.DispatchDragEventParams{
			Type: step, X: 700, Y: 300, Data: &input.DragData{Items: []*input.DragDataItem{}, Files: files, DragOperationsMask: 1},
		})
		b.must(err)
	}
}

// download fetches a file of the directory that is shown, and compares it.
func (b *Tab) download(name string, want []byte) {
	b.t.Helper()
	b.click(".listing", "Download "+name)
	if got := b.downloaded(name); !bytes.Equal(got, want) {
		b.t.Errorf("%s came back as %d other bytes", name, len(got))
	}
}

// downloaded waits for a file of the browser that is not empty, and takes it away.
func (b *Tab) downloaded(name string) (content []byte) {
	b.t.Helper()
	local := filepath.Join(b.downloads, name)
	b.waitUntil("the download of "+name, func() bool {
		content, _ = os.ReadFile(local) // it gets its name when it is whole
		return len(content) > 0
	})
	b.must(os.Remove(local))
	return content
}

var (
	shotsFlag  = flag.String("shots", "", "directory for the screenshots that docs/dashboard.md shows")
	reviewFlag = flag.String("review", "", "directory for a screenshot of every view that is inspected")
)

// photograph takes the picture of a view, if the manual shows it. cwebp makes it small.
func (b *Tab) photograph(dir, name string) {
	b.t.Helper()
	manual, err := os.ReadFile("../../docs/dashboard.md")
	b.must(err)
	if !bytes.Contains(manual, []byte("(dashboard/"+name+".webp)")) {
		return
	}
	shrink := exec.Command("cwebp", "-quiet", "-q", "72", "-m", "3", "-o", filepath.Join(dir, name+".webp"), "--", "-")
	shrink.Stdin = bytes.NewReader(run(b, chromedp.FullScreenshot(100)))
	b.must(shrink.Run())
}

// inspect holds what is shown to axe-core, dark on a phone and light on a desktop.
func (b *Tab) inspect(name string) {
	b.t.Helper()
	if !eval[bool](b, `'axe' in window`) {
		axe, err := os.ReadFile("node_modules/axe-core/axe.min.js")
		if err != nil {
			b.t.Fatalf("run 'npm ci' here, or 'make suite NAME=browser': %v", err)
		}
		eval[chromedp.Void](b, string(axe))
	}
	for _, look := range []struct {
		theme, width string
		pixels       int64
	}{{"dark", "narrow", 390}, {"light", "wide", 1360}} {
		_, err := chromedp.Call(b.ctx, emulation.SetEmulatedMedia, emulation.SetEmulatedMediaParams{Features: []*emulation.MediaFeature{{Name: "prefers-color-scheme", Value: look.theme}}})
		b.must(err)
		run(b, chromedp.EmulateViewport(look.pixels, 800))
		title := fmt.Sprintf("%s-%s-%s", name, look.theme, look.width)
		if eval[bool](b, `scrollTo(0, 0), document.documentElement.scrollWidth > innerWidth`) {
			b.t.Errorf("%s is wider than the screen", title)
		}
		if dir := *reviewFlag; dir != "" {
			b.must(os.WriteFile(filepath.Join(dir, title+".png"), run(b, chromedp.FullScreenshot(100)), 0o600))
		}
		for _, violation := range eval[[]string](b, `axe.run({preload: false, resultTypes: ['violations'], rules: {'target-size': {enabled: true}}}).then(r =>
			r.violations.map(v => v.id + ': ' + v.nodes[0].html + ' ' + v.nodes[0].failureSummary))`) {
			b.t.Errorf("%s: %s", title, violation)
		}
	}
	if dir := *shotsFlag; dir != "" {
		b.photograph(dir, name)
	}
}
