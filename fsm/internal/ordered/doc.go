// Package ordered has the sorted maps and sets that the state is made of. They are B-trees that
// are copied in O(1), so that a snapshot never stops Apply. They take no locks. Many goroutines may read
// a tree at once, but a goroutine that changes or copies it needs exclusive access.
//
// Map and Set are interfaces for the sake of the compiler. It compiles a generic type anew in every
// package that can reach it through the fields of what it imports. With B-trees in the fields of
// fsm.State, that was 3,000 functions and five seconds for each of thirty packages, and for their tests.
package ordered
