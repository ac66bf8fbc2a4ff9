// Package event keeps the latest changes of the namespace for those who watch it. They are part
// of the replicated state, so every NameNode gives an event the same index, and a watcher goes
// on at any leader.
package event
