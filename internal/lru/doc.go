// Package lru offers the cache of hashicorp/golang-lru behind an interface. A field of the library's own
// type would make every importer of its struct compile that cache again; see fsm/internal/ordered.
package lru
