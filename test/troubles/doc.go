// Package troubles is a table of faults, each with what an operator must be told of it. Run brings
// them about in clusters of real processes, and holds `dfs status`, the alert rules and the page
// against the table. Only tests import it: test/browser adds the page.
package troubles
