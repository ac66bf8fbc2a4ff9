module github.com/dfs-go/dfs-go/test/summary

go 1.27.0

toolchain go1.27.5
