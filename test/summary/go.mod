module github.com/dfs-go/dfs-go/test/summary

go 1.26.0

toolchain go1.26.12
