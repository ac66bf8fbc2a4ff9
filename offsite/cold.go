package offsite

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/dfs-go/dfs-go/health"
	"github.com/dfs-go/dfs-go/offsite/archive"
)

// coldObjects counts the objects that a listing shows in cold storage. They are intact, and of no use until
// somebody thaws them.
type coldObjects struct {
	count   int
	classes map[string]bool
}

func (c *coldObjects) add(o archive.Object) {
	if o.Cold == "" {
		return
	}
	if c.classes == nil {
		c.classes = make(map[string]bool)
	}
	c.count++
	c.classes[o.Cold] = true
}

// String returns a warning about the objects, or "" if there are none.
func (c *coldObjects) String() string {
	if c.count == 0 {
		return ""
	}
	classes := strings.Join(slices.Sorted(maps.Keys(c.classes)), " and ")
	return fmt.Sprintf("%d objects are in the storage class %s%s", c.count, classes, health.ColdEnding)
}
