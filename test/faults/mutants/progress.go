package mutants

// ofProgress are bugs that let a log that nobody reads, a pause, or work that
// stands still hold up a daemon or a cluster, or end one that is well.
func ofProgress() []Mutant {
	return []Mutant{
		{
			Name:     "log-waits-for-its-reader",
			Edits:    []Edit{{File: "server/daemon/console.go", Old: "\t\t*output = sink\n", New: ""}},
			Scenario: "TestStalledLog", Symptom: `waited in vain|no NameNode responded in time|no response within|/health|did not stop|has not ended`, Rounds: 1,
		},
		{
			Name: "log-reader-takes-the-daemon-along",
			Edits: []Edit{
				{File: "server/daemon/logfile.go", Old: "\treturn duplicate, duplicate, nil", New: "\treturn out, duplicate, nil"},
				{File: "server/daemon/process.go", Old: "\tsignal.Notify(signals, syscall.SIGPIPE)\n", New: ""},
			},
			Scenario: "TestEndedLog", Symptom: `has ended|is not running|connection refused|waited in vain`, Rounds: 1,
		},
		{
			Name:     "log-keeps-the-oldest",
			Edits:    []Edit{{File: "server/daemon/logsink.go", Old: "\tfor s.size+len(line) > s.limit {\n\t\ts.drop(s.pop())\n\t}\n", New: "\tif s.size+len(line) > s.limit {\n\t\ts.drop(line)\n\t\treturn len(line), nil\n\t}\n"}},
			Scenario: "TestNobodyReads", Package: "server/daemon", Symptom: `follows line`,
		},
		{
			Name:     "log-without-a-bound",
			Edits:    []Edit{{File: "server/daemon/logsink.go", Old: "for s.size+len(line) > s.limit {", New: "for s.size+len(line) > s.limit && s.closed {"}},
			Scenario: "TestMemoryIsBounded", Package: "server/daemon", Symptom: `lines were kept`,
		},
		{
			Name:     "log-holds-up-the-end",
			Edits:    []Edit{{File: "server/daemon/logsink.go", Old: "\t\tcase <-timer.C:\n", New: ""}},
			Scenario: "TestCloseIsBounded", Package: "server/daemon", Symptom: `Close waits for a reader`,
		},
		{
			Name:     "crash-waits-for-the-log",
			Edits:    []Edit{{File: "server/daemon/logcrash_linux.go", Old: "timer := time.AfterFunc(crashTimeout,", New: "timer := time.AfterFunc(1000*crashTimeout,"}},
			Scenario: "TestCrashWaitsForNobody", Package: "server/daemon", Symptom: `stalled: it ends with signal: killed`,
		},
		{
			Name:     "pause-taken-for-a-standstill",
			Edits:    []Edit{{File: "internal/diag/watchdog/watch.go", Old: "now := clock.Tick()", New: "now := time.Now()"}},
			Scenario: "TestPausedProcess", Package: "internal/diag/watchdog", Symptom: `after a pause`,
		},
		{
			Name:     "pause-taken-for-a-disk-that-hangs",
			Edits:    []Edit{{File: "internal/runclock/timer.go", Old: "const timerTicks = 20", New: "const timerTicks = 1"}},
			Scenario: "TestTimerOfPausedProcess", Package: "internal/runclock", Symptom: `a pause counts as all of the time`,
		},
		{
			Name:     "standstill-keeps-the-leadership",
			Edits:    []Edit{{File: "namenode/progress.go", Old: "\t\tp.background.Go(func() { p.yield(ctx, still) })\n", New: ""}},
			Scenario: "TestLeaderThatStandsStillHandsOver", Package: "namenode", Symptom: `instead of handing over|waited in vain`,
		},
		{
			Name:     "standstill-for-ever",
			Edits:    []Edit{{File: "namenode/progress.go", Old: "func() { p.abandon(still) })", New: "func() {})"}},
			Scenario: "TestStandstillEndsTheProcess", Package: "namenode", Symptom: `goes on; it should end`,
		},
		{
			Name:     "standstill-is-healthy",
			Edits:    []Edit{{File: "namenode/health.go", Old: "if err := n.progress.standstill(); err != nil {\n\t\treturn api.Reply{Status: http.StatusServiceUnavailable", New: "if err := n.progress.standstill(); err != nil && n.member.HasFailed() {\n\t\treturn api.Reply{Status: http.StatusServiceUnavailable"}},
			Scenario: "TestStandstillEndsTheProcess", Package: "namenode", Symptom: `probes are told only when it ends`,
		},
		{
			Name:     "datanode-standstill-is-writable",
			Edits:    []Edit{{File: "datanode/heartbeat.go", Old: "!request.Unwritable && h.standing.standstill() != nil", New: "false"}},
			Scenario: "TestStandstillTakesNoChunks", Package: "datanode", Symptom: `calls itself writable`,
		},
		{
			Name:     "stop-logs-errors",
			Edits:    []Edit{{File: "cluster/quiet.go", Old: "\tcase q.closing.Load():", New: "\tcase q.closing.Load() && msg == \"\":"}},
			Scenario: "TestWhatIsAnErrorOfRaft", Package: "cluster", Symptom: `of a node that is being closed`,
		},
	}
}
