// Package event keeps the latest changes of the namespace for those who watch it. They are part
// of the replicated state, so every NameNode gives an event the same index, and a watcher goes
// on at any leader.
//
// departures.go records who last deleted or moved each name of each directory. It knows inodes only
// by their IDs; fsm/namespace_history.go follows a path through it.
package event
