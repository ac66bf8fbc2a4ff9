// Package inspect is how a daemon lets an operator look inside it, the same for
// NameNodes and DataNodes: its log level, its latest lines, its profiles, its settings,
// and a log line for each request. It serves no HTTP itself, and does not authorize callers.
//
// Where to start: Inspector in inspector.go, and RequestLog.
package inspect
