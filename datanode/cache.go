package datanode

// Cache says which uploaded large chunks stay in the page cache once they are durable.
// Decision 0013 has the reasons.
type Cache string

// The values of Cache.
const (
	// CacheFirst keeps a chunk only on the first DataNode of its pipeline. That node is on the writer's
	// machine, or else is the node to which the NameNodes send the readers of a new file.
	CacheFirst Cache = "first"
	// CacheAll leaves it to the kernel.
	CacheAll Cache = "all"
	// CacheNone is for data that is seldom read.
	CacheNone Cache = "none"
)

// keeps tells whether a large chunk stays in the page cache of this node.
func (c Cache) keeps(firstOfPipeline bool) bool {
	switch c {
	case CacheAll:
		return true
	case CacheNone:
		return false
	}
	return firstOfPipeline
}
