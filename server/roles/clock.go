package roles

import (
	"os"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/dfs-go/dfs-go/internal/arguments"
)

// clockVariable shifts the wall clock of a NameNode, a DataNode or a server, so that
// tests see what a wrong clock does. It is not for anything else.
const clockVariable = "DFS_TEST_CLOCK_OFFSET"

// wallClock returns the clock by which a node tells the time of day.
func wallClock(logger hclog.Logger) (func() time.Time, error) {
	text := os.Getenv(clockVariable)
	if text == "" {
		return time.Now, nil
	}
	offset, err := time.ParseDuration(text)
	if err != nil {
		return nil, arguments.Errorf("%s is %q and should be a duration, like -1h; it is for tests only, so unset it", clockVariable, text)
	}
	logger.Warn("THE CLOCK IS SHIFTED, which is for tests only", "variable", clockVariable, "offset", offset)
	return func() time.Time { return time.Now().Add(offset) }, nil
}
