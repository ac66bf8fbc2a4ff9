// Compares the exported Go API with that of the latest release. A module of its own, so that
// DFS-Go does not depend on golang.org/x/exp.
module github.com/dfs-go/dfs-go/test/apidiff

go 1.27.0

toolchain go1.27.5

require golang.org/x/exp v0.0.0-20261211212107-2c960c75c82f

require golang.org/x/tools v0.54.0 // indirect
