// Package dedup is the leader's index from digests to chunks. It is only a hint: Apply judges each
// claim, and a miss costs space. The index of a scope is built when an upload first asks, and is
// dropped when nobody has asked for a while.
package dedup
