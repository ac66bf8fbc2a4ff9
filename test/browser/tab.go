//go:build linux

package browser

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	cdpbrowser "github.com/chromedp/cdproto/browser"
	"github.com/chromedp/cdproto/fetch"
	"github.com/chromedp/cdproto/log"
	"github.com/chromedp/cdproto/network"
	"github.com/chromedp/cdproto/page"
	"github.com/chromedp/cdproto/runtime"
	"github.com/chromedp/chromedp"

	"github.com/dfs-go/dfs-go/test/testbed/faults"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

const timeout = 90 * time.Second

// Tab is a browser with one tab. Its methods are for the goroutine of the test, and fail it.
type Tab struct {
	t         *testing.T
	ctx       context.Context
	bed       *faults.Bed
	downloads string // directory
	scheme    string
	proxy     string // the origin of all NameNodes, if there is one

	mu       sync.Mutex // guards what follows
	faults   []string
	mayAsk   []string // origins
	mayFail  []string // likewise
	loads    int      // of the page
	requests int
	held     []fetch.RequestID // responses that the page has not got yet
}

// Open starts the chromium that is in PATH. It ends with the test.
func Open(t *testing.T, bed *faults.Bed) *Tab {
	t.Helper()
	return open(t, bed, "https:")
}

func open(t *testing.T, bed *faults.Bed, scheme string) *Tab {
	t.Helper()
	options := append(chromedp.DefaultExecAllocatorOptions[:], chromedp.ExecPath("chromium"), chromedp.DisableGPU, chromedp.WindowSize(1360, 860),
		chromedp.IgnoreCertErrors, // each bed has a CA of its own
		chromedp.Flag("no-sandbox", os.Geteuid() == 0))
	for _, flag := range []string{"disable-background-networking", "disable-component-update", "disable-sync", "disable-quic", "no-first-run", "no-proxy-server"} {
		options = append(options, chromedp.Flag(flag, true))
	}
	tab := &Tab{t: t, bed: bed, downloads: t.TempDir(), scheme: scheme}
	for _, id := range bed.NameNodes() {
		tab.mayAsk = append(tab.mayAsk, tab.origin(id)+"/")
	}
	allocator, endAllocator := chromedp.NewExecAllocator(context.Background(), options...)
	ctx, end := chromedp.NewContext(allocator, chromedp.WithListener(tab.record))
	tab.ctx = ctx
	t.Cleanup(func() {
		if t.Failed() {
			tab.logText()
		}
		end()
		endAllocator()
		tab.mu.Lock()
		defer tab.mu.Unlock()
		for _, fault := range tab.faults {
			t.Error(fault)
		}
		if tab.requests == 0 {
			t.Error("no request was seen, so none could be judged")
		}
	})
	tab.must(chromedp.Do(ctx))
	_, err := chromedp.CallBrowser(ctx, cdpbrowser.SetDownloadBehavior, cdpbrowser.SetDownloadBehaviorParams{Behavior: "allow", DownloadPath: tab.downloads})
	tab.must(err)
	return tab
}

func (b *Tab) logText() {
	ctx, cancel := context.WithTimeout(b.ctx, 10*time.Second)
	defer cancel()
	text, err := chromedp.Run(ctx, chromedp.Evaluate[string]("document.body.innerText"))
	b.t.Logf("the page says (%v):\n%.3000s", err, text)
}

func (b *Tab) origin(id string) string {
	return cmp.Or(b.proxy, strings.Replace(b.bed.URL(id), "http:", b.scheme, 1))
}

func (b *Tab) record(event any) {
	b.mu.Lock()
	defer b.mu.Unlock()
	at := func(url string, origins []string) bool {
		return slices.ContainsFunc(origins, func(origin string) bool { return strings.HasPrefix(url, origin) })
	}
	switch e := event.(type) {
	case *network.EventRequestWillBeSent:
		if b.requests++; !at(e.Request.URL, b.mayAsk) && !strings.HasPrefix(e.Request.URL, "data:") {
			b.faults = append(b.faults, "a request left the cluster: "+e.Request.URL)
		}
	case *fetch.EventRequestPaused:
		b.held = append(b.held, e.RequestID)
	case *page.EventLoadEventFired:
		b.loads++
	case *page.EventJavascriptDialogOpening:
		b.faults = append(b.faults, "a script opened a dialog: "+e.Message)
	case *runtime.EventExceptionThrown:
		text, _ := json.Marshal(e.ExceptionDetails.Exception) // it came as JSON
		b.faults = append(b.faults, fmt.Sprintf("an exception in %s: %s", e.ExceptionDetails.URL, text))
	case *runtime.EventConsoleAPICalled:
		b.faults = append(b.faults, fmt.Sprintf("the page called console.%s", e.Type))
	case *log.EventEntryAdded:
		entry := e.Entry
		// A NameNode that has just started does not know the other members yet, and refuses their pages.
		target, refused := strings.CutPrefix(entry.Text, "Access to fetch at '")
		expected := entry.Source == "network" && at(entry.URL, b.mayFail) || refused && at(target, b.mayFail)
		if (entry.Level == "error" || entry.Level == "warning") && !expected {
			b.faults = append(b.faults, fmt.Sprintf("in the console: %s (%s)", entry.Text, entry.URL))
		}
	}
}

// MayFail lets requests to NameNodes fail from now on. Chromium reports each such request in its
// console, whatever the page does.
func (b *Tab) MayFail(ids ...string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, id := range ids {
		b.mayFail = append(b.mayFail, b.origin(id)+"/")
	}
}

func (b *Tab) must(err error) {
	b.t.Helper()
	must(b.t, err)
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func run[T any](b *Tab, action chromedp.Action[T]) T {
	b.t.Helper()
	ctx, cancel := context.WithTimeout(b.ctx, timeout)
	defer cancel()
	value, err := chromedp.Run(ctx, action)
	b.must(err)
	return value
}

// eval returns the value of an expression of JavaScript, in which args stand for each %s.
func eval[T any](b *Tab, expression string, args ...string) T {
	b.t.Helper()
	for _, arg := range args {
		quoted, err := json.Marshal(arg)
		b.must(err)
		expression = strings.Replace(expression, "%s", string(quoted), 1)
	}
	return run(b, chromedp.Evaluate[T](expression, chromedp.EvalAwaitPromise))
}

func (b *Tab) waitUntil(what string, done func() bool) {
	b.t.Helper()
	virtual.Eventually(b.t, what, done)
}

// waitFor waits for an element whose text holds this one, which may be "".
func (b *Tab) waitFor(selector, text string) {
	b.t.Helper()
	b.waitUntil(selector+" "+text, func() bool {
		return eval[bool](b, `[...document.querySelectorAll(%s)].some(e => e.textContent.includes(%s))`, selector, text)
	})
}

// LogIn opens the page of a NameNode, and types a key.
func (b *Tab) LogIn(nameNode, key string) {
	b.t.Helper()
	run(b, chromedp.Navigate(b.origin(nameNode)+"/"))
	b.enter(key)
	b.waitFor("#headline:not([data-state=connecting])", "")
}

func (b *Tab) enter(key string) {
	b.t.Helper()
	b.fill("input[name=key]", key)
	run(b, chromedp.KeyEvent("\r"))
}

// fill replaces the text of a field, as pasting does.
func (b *Tab) fill(selector, text string) {
	b.t.Helper()
	b.waitFor(selector, "")
	eval[bool](b, `(e => { e.focus(); e.select(); return document.execCommand('insertText', false, %s); })(document.querySelector(%s))`, text, selector)
}

// Finding is one as the page shows it.
type Finding struct {
	Cause    string   `json:"cause"`
	Subject  string   `json:"subject"`
	Reason   string   `json:"reason"`   // with backticks around what is shown as code
	Advice   []string `json:"advice"`   // likewise
	Commands []string `json:"commands"` // all that is shown as code in the advice
}

// State returns the word of the headline, like "at_risk".
func (b *Tab) State() string {
	b.t.Helper()
	return eval[string](b, `document.getElementById('headline')?.dataset.state ?? ''`)
}

// WaitForState waits until State is that.
func (b *Tab) WaitForState(state string) {
	b.t.Helper()
	b.waitUntil("the headline "+state, func() bool { return b.State() == state })
}

// Findings returns those of the overview, which is where LogIn leads, from the top.
func (b *Tab) Findings() []Finding {
	b.t.Helper()
	return eval[[]Finding](b, `[...document.querySelectorAll('[data-cause]')].map(li => {
		const text = p => [...p.childNodes].map(n => n.nodeName === 'CODE' ? '\x60' + n.textContent + '\x60' : n.textContent).join('');
		return {
			cause: li.dataset.cause, subject: li.dataset.subject ?? '', reason: text(li.querySelector('.reason')),
			advice: [...li.querySelectorAll('.advice')].map(text), commands: [...li.querySelectorAll('.advice code')].map(c => c.textContent),
		};
	})`)
}

// WaitForCause returns the first finding of a cause, once the page shows one.
func (b *Tab) WaitForCause(cause string) Finding {
	b.t.Helper()
	var all []Finding
	index := -1
	b.waitUntil("a finding of "+cause, func() bool {
		all = b.Findings()
		index = slices.IndexFunc(all, func(f Finding) bool { return f.Cause == cause })
		return index >= 0
	})
	return all[index]
}
