package datanode

// Cache says which large chunks of uploads stay in the page cache when they are durable.
// Decision 0013 has the reasons.
type Cache string

// The values of Cache.
const (
	// CacheFirst keeps those for which this DataNode is the first of the pipeline. That is the
	// writer's local one, or else where the NameNodes send the readers of a new file.
	CacheFirst Cache = "first"
	// CacheAll leaves it to the kernel.
	CacheAll Cache = "all"
	// CacheNone is for data that is seldom read.
	CacheNone Cache = "none"
)

func (c Cache) keeps(first bool) bool { return c == CacheAll || c != CacheNone && first }
