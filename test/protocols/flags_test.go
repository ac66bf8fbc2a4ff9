//go:build linux

package protocols

import (
	"flag"
	"time"
)

// These ask for tests that take minutes, or that need more than Debian's packages.
var (
	programsFlag    = flag.Bool("programs", false, "run git, Go, SQLite, PostgreSQL and others on mounts")
	kernelFlag      = flag.Bool("kernel", false, "make random calls on two mounts, for as long as -faults says")
	kernelPauseFlag = flag.Duration("kernel-pause", 2*time.Millisecond, "the longest pause between two calls of a thread in TestThroughTheKernel")
	sideBySideFlag  = flag.Int("side-by-side", 25, "how many of the -rounds seeds of TestThroughTheKernelNoAcceptedWriteIsLost run at once")
	oneSeedFlag     = flag.Uint64("one-seed", 0, "run only this seed of that test")
	outsideFlag     = flag.Bool("outside", false, "run that test on the cluster of DFS_NAMENODES and DFS_KEY, whose faults the suite guest makes")
	mountsFlag      = flag.String("mounts", "", "three mounts of one directory, with commas between, for the tests of the suite guest")
	s3ClientsFlag   = flag.Bool("s3-clients", false, "run mc, OpenTofu, pgBackRest and the Docker registry")
	desktopsFlag    = flag.Bool("desktops", false, "run GNOME's GIO and LibreOffice")
	arm64Flag       = flag.String("arm64", "", "a dfs for linux/arm64, to run as a server under QEMU")
	otherStoresFlag = flag.Bool("other-stores", false, "import from MinIO, SeaweedFS and Garage, and compare with MinIO")
	s3TestsFlag     = flag.String("s3-tests", "", "a checkout of ceph/s3-tests")
	pjdfstestFlag   = flag.String("pjdfstest", "", "a checkout in which pjdfstest is built")
	fsxFlag         = flag.String("fsx", "", "a checkout in which fsx is built")
	xfstestsFlag    = flag.String("xfstests", "", "a checkout in which xfstests is built")
)

var (
	onlyFlag            = flag.String("only", "", "a pytest expression for s3-tests, or numbers of xfstests")
	pythonFlag          = flag.String("python", "/usr/bin/python3", "the interpreter for s3-tests")
	policyFlag          = flag.String("policy", "", "flags of 'dfs policy set' for the root of every cluster, with commas between")
	delegationsFlag     = flag.Bool("delegations", true, "let the mount of pjdfstest take delegations")
	treesFlag           = flag.String("trees", "", "more local directories for TestRsyncOfATree")
	fsxOperationsFlag   = flag.Int("fsx-operations", 20000, "operations of each run of fsx")
	xfstestsSecondsFlag = flag.Int("xfstests-seconds", 300, "time limit of each test of xfstests")
)
