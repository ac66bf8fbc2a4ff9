// Package departures records who last deleted or moved each name of each directory. A Table is part of
// the replicated state. It knows inodes only by their IDs; fsm/namespace_history.go follows a path through it.
package departures
