// Package stack lets a goroutine that serves or makes one short call take its stack at once.
//
// A goroutine begins with a small stack, and the runtime doubles it as needed, adjusting
// every frame on it each time. In the depth of a call that took a twentieth of all
// processor time for small files; at the start there is next to nothing to adjust. See
// golang.org/issue/18138.
package stack
