package datanode_test

import (
	"testing"

	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

func TestMain(m *testing.M) { virtual.Main(m) }
