// Package watchdog detects work in a daemon that is stuck. It tells that apart from having no work, and from a pause
// of the whole process.
//
// A Watch polls several kinds of Work. Each reports a progress counter, and whether anything is under way. Work is
// stuck if it is under way and its counter has not changed for its Limit. Only time during which this process ran
// counts (package runclock). So neither SIGSTOP nor a suspended virtual machine makes work look stuck, and an
// overloaded machine gives all work more time.
//
// Where to start: Watch.look.
package watchdog
