//go:build linux

package browser

import (
	"github.com/chromedp/cdproto/fetch"
	"github.com/chromedp/cdproto/network"
	"github.com/chromedp/chromedp"
)

// hold runs act, and keeps the first response whose URL matches a pattern from the page. The
// function that it returns hands that response over, or breaks its connection.
func (b *Tab) hold(pattern string, act func()) (end func(lose bool)) {
	b.t.Helper()
	b.mu.Lock()
	b.held = nil
	b.mu.Unlock()
	_, err := chromedp.Call(b.ctx, fetch.Enable, fetch.EnableParams{Patterns: []*fetch.RequestPattern{{URLPattern: pattern, RequestStage: "Response"}}})
	b.must(err)
	act()
	var id fetch.RequestID
	b.waitUntil("a response of "+pattern, func() bool {
		b.mu.Lock()
		defer b.mu.Unlock()
		if len(b.held) > 0 {
			id = b.held[0]
		}
		return id != ""
	})
	return func(lose bool) {
		b.t.Helper()
		if lose {
			_, err := chromedp.Call(b.ctx, fetch.FailRequest, fetch.FailRequestParams{RequestID: id, ErrorReason: "ConnectionReset"})
			b.must(err)
		}
		_, err := chromedp.Call(b.ctx, fetch.Disable, struct{}{}) // which lets go of what is held
		b.must(err)
	}
}

// limitUploads sets how many bytes the browser sends in a second; -1 is no limit.
func (b *Tab) limitUploads(rate float64) {
	b.t.Helper()
	_, err := chromedp.Call(b.ctx, network.EmulateNetworkConditionsByRule, network.EmulateNetworkConditionsByRuleParams{
		MatchedNetworkConditions: []*network.Conditions{{DownloadThroughput: -1, UploadThroughput: rate}},
	})
	b.must(err)
}
