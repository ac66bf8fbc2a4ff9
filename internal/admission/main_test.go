package admission

import (
	"testing"

	"go.uber.org/goleak"

	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

const timeout = virtual.Timeout
