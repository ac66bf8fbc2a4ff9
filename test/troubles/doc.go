// Package troubles is a table of faults, each with what an operator must be told of it, and with
// the advised commands that end it. Run brings them about in clusters of real servers, and holds
// `dfs status`, the alert rules and the page against the table. Only tests import it: test/browser
// adds the page. Without Chromium, run: go test ./test/troubles -faults=20s -run WithoutABrowser/disks
//
//   - table.go: the clusters; machines.go, storage.go, services.go: their troubles
//   - run.go: the course of one trouble
//   - isolate.go: keeps the links of a cluster from a browser
//   - advice.go: runs a command as the advice prints it
//   - scene.go: what troubles are brought about with
//   - thresholds.go: a build in which the troubles of hours and millions come at once
//   - alerts.go: asks promtool which rules fire
package troubles
