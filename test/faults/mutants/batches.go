package mutants

import "slices"

// ofBatches are bugs that drop an item of a batch or let one through unchecked, and that believe
// a wrong inventory.
func ofBatches() []Mutant {
	return slices.Concat(
		in("datanode/chunkstore/batch.go", "datanode/chunkstore", "TestPutTogether", "wrong outcomes|not on this DataNode",
			cut{"batch-drops-a-chunk", "Write(claimed...)", "Write(claimed[1:]...)"},
			cut{"batch-without-wait", "task.Wait(disk.WriteTimeout) != nil", "task == nil"},
			cut{"batch-without-checksum", " && dfs.ChecksumOf(c.Data) == c.CRC32C", ""},
			cut{"batch-replaces-a-chunk", "held || s.claims", "held && s.claims"},
		),
		in("namenode/namespace/putfile.go", "internal/testbed/inproc", "TestEachItemIsJudged", `; want "`,
			cut{"batch-drops-a-file", "ProposeAll(ctx, ready)", "ProposeAll(ctx, ready[:max(0, len(ready)-1)])"},
			cut{"ids-for-readers", "!v.Anywhere(dfs.RightAdd)", "false"},
		),
		in("namenode/calls/batch.go", "internal/testbed/inproc", "TestEachItemIsJudged", `; want "`,
			cut{"items-without-caller", "Caller: c.Caller,", "Caller: Caller{Tickets: c.Tickets},"},
		),
		in("namenode/calls/changes.go", "internal/testbed/inproc", "TestEachChangeIsJudged", `want "`,
			cut{"change-is-another-request", "RawQuery: query}", "RawQuery: query + \"&\"}"},
			cut{"change-of-any-route", "e.Is(protocol.Short)", "e.Mutates()"},
		),
		in("internal/rpc/leader/changes.go", "internal/testbed/inproc", "TestChangesHappenOnce", "mkdir /",
			cut{"retry-of-change-is-new", "RequestID: t.requestID,", "RequestID: t.requestID + \"x\","},
		),
		in("datanode/enrolment/enrolment.go", "internal/testbed/inproc", "TestEachItemIsJudged", `want "unauthenticated"`,
			cut{"items-without-proof", `mode == dfs.ModeMixed && proof == ""`, `proof == ""`},
		),
		in("internal/auth/ticket/sign.go", "internal/auth/ticket", "TestProofIsForOneItem", "other bytes",
			cut{"proof-for-any-bytes", `"item", digest)`, `"item")`},
		),
		in("client/internal/namenodes/batches.go", "internal/testbed/inproc", "TestLostAnswerOfABatch", "upload /",
			cut{"retry-of-item-is-new", "leader.Call{RequestID: id, ", "leader.Call{"},
		),
		in("namenode/calls/asked.go", "internal/testbed/inproc", "TestLostAnswerOfABatch", "upload /",
			cut{"item-is-another-request", "if c.batched {", "if false {"},
		),
		in("internal/rpc/leader/batched.go", "internal/testbed/inproc", "TestLostAnswerOfABatch", "want an unknown outcome",
			cut{"lost-batch-did-nothing", "return b.caller.do(ctx, t)", "t.maybe = false\nreturn b.caller.do(ctx, t)"},
		),
		in("datanode/chunkstore/chunkfile/inventory.go", "datanode/chunkstore", "TestInventoryInDoubt", "other chunks|leave the inventory",
			cut{"inventory-of-any-run", "!= incarnation:", "> incarnation:"},
			cut{"inventory-without-checksum", "case uint32(dfs", "case false && uint32(dfs"},
			cut{"inventory-survives-a-crash", ", c.disk.SyncDir(c.disk.Dir)", ""},
		),
	)
}
