// Package lease keeps what lasts only while its client gives signs of life: locks, sessions with
// their pinned files, and copies of trees. Apply reads no clock, so a lease lasts until a
// command ends it; the leader proposes that when the time is up (Gray and Cheriton, "Leases", 1989).
package lease
