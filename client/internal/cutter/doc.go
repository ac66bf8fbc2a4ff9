// Package cutter finds content-defined chunk boundaries with a gear hash, as in FastCDC. A boundary
// depends only on the 64 bytes before it, so an insertion changes the chunks around it and no others.
//
// The table and the sizes are a stored format in effect: with others, new uploads would no longer
// match old ones.
package cutter
