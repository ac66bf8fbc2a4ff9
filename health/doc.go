// Package health says how a cluster is: whether its data is safe, what is broken, and what
// to do about it. It is pure: a NameNode gathers the facts, and `dfs status`, the
// dashboard, the metrics and the events all show the one judgement made here.
package health
