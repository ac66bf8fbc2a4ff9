// Package inspect is how a daemon lets an operator look inside it, the same for
// NameNodes and DataNodes: its log level, its latest lines, its profiles, its settings,
// and a line in the log for each call. It serves nothing itself, and does not judge who asks.
//
// Where to start: Inspector in inspector.go, and RequestLog.
package inspect
