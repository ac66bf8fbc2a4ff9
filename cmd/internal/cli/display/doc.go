// Package display turns values into text for a terminal: times, tables and JSON. Names
// and messages may come from other machines, so it escapes the characters that could
// control the terminal or mislead the reader.
//
// Start reading at text.go.
//
// screen.go writes the first screen of `dfs status`, and the frames of `dfs top`.
package display
