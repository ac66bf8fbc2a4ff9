// The dashboard in a real browser. A module of its own, so that DFS-Go does not depend on
// chromedp; its path lies below that of DFS-Go, so that it may use internal/testbed/faults.
module github.com/dfs-go/dfs-go/test/browser

go 1.26.0

require (
	github.com/chromedp/cdproto v0.160.1
	github.com/chromedp/chromedp v0.24.0
	github.com/dfs-go/dfs-go v0.0.0
	golang.org/x/sync v0.25.0
)

require (
	github.com/fatih/color v1.16.0 // indirect
	github.com/go-json-experiment/json v0.0.0-20260213210345-44df1a37e875 // indirect
	github.com/hashicorp/go-hclog v1.6.3 // indirect
	github.com/hashicorp/golang-lru/v2 v2.0.7 // indirect
	github.com/klauspost/compress v1.20.1 // indirect
	github.com/mattn/go-colorable v0.1.15 // indirect
	github.com/mattn/go-isatty v0.0.24 // indirect
	golang.org/x/sys v0.50.0 // indirect
)

replace github.com/dfs-go/dfs-go => ../..
