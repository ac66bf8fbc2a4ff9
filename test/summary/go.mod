module github.com/dfs-go/dfs-go/test/summary

go 1.26.0
