// What a program outside of DFS-Go can do with its library. A module of its own,
// so that it cannot see the inside.
module github.com/dfs-go/outside

go 1.27.0

toolchain go1.27.5

require github.com/dfs-go/dfs-go v0.0.0

require (
	github.com/fatih/color v1.19.0 // indirect
	github.com/hashicorp/go-hclog v1.6.3 // indirect
	github.com/hashicorp/golang-lru/v2 v2.0.7 // indirect
	github.com/klauspost/compress v1.21.1 // indirect
	github.com/mattn/go-colorable v0.1.17 // indirect
	github.com/mattn/go-isatty v0.0.24 // indirect
	golang.org/x/sync v0.25.0 // indirect
	golang.org/x/sys v0.51.0 // indirect
	golang.org/x/text v0.45.0 // indirect
)

replace github.com/dfs-go/dfs-go => ../..
