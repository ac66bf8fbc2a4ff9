package mutants

import "slices"

// ofCommandLine are bugs in what clients believe of servers, and in what they do to
// local files and tell their callers.
func ofCommandLine() []Mutant {
	return slices.Concat(ofLocalFiles(), ofSubcommands(), ofBelief())
}

// ofLocalFiles are bugs in how files are read and written.
func ofLocalFiles() []Mutant {
	return []Mutant{
		{
			Name: "changed-source-is-stored",
			Edits: []Edit{{
				File: "internal/clientcore/upload/upload.go",
				Old:  "\tif err := u.check(); err != nil {\n\t\tu.giveUp(ctx, err)",
				New:  "\tif err := u.check(); err != nil && u == nil {\n\t\tu.giveUp(ctx, err)",
			}},
			Scenario: "TestSourceThatChanges", Package: "client", Symptom: `got <nil>`,
		},
		{
			Name: "changed-small-source-is-stored",
			Edits: []Edit{{
				File: "internal/clientcore/upload/small.go",
				Old:  "\tif err := u.check(); err != nil {",
				New:  "\tif err := u.check(); err != nil && u == nil {",
			}},
			Scenario: "TestSourceThatChanges", Package: "client", Symptom: `got <nil>`,
		},
		{
			Name: "source-may-be-another-file",
			Edits: []Edit{{
				File: "internal/clientcore/localfile/source.go",
				Old:  "named.Ino != s.before.Ino",
				New:  "named.Ino == 0",
			}},
			Scenario: "TestSourceThatChanges", Package: "client", Symptom: `another file has its name`,
		},
		{
			Name: "replaced-file-loses-its-owner",
			Edits: []Edit{{
				File: "internal/clientcore/localfile/partial.go",
				Old:  "inherit(w.f, place, replaced, w.Preserved)",
				New:  "nil",
			}},
			Scenario: "TestReplacedFileHandsOnWhatItHas", Package: "client", Symptom: `owner \d+, group`,
		},
		{
			Name: "descriptors-of-our-own",
			Edits: []Edit{{
				File: "internal/clientcore/localfile/localfile.go",
				Old:  "\tif err != nil || flags&unix.FD_CLOEXEC != 0 {",
				New:  "\tif err != nil || flags < 0 {",
			}},
			Scenario: "TestDescriptors", Package: "client", Symptom: `into what the process has opened itself`,
		},
		{
			Name: "pipe-is-waited-for-in-silence",
			Edits: []Edit{{
				File: "internal/clientcore/localfile/localfile.go",
				Old:  "\t\t\tnotice(name + \": waiting until somebody \" + whom)",
				New:  "\t\t\tnotice = func(string) { panic(whom) }",
			}},
			Scenario: "TestNamedPipes", Package: "client", Symptom: `waited in vain until it says that it waits`,
		},
	}
}

// ofSubcommands are bugs in the commands.
func ofSubcommands() []Mutant {
	return []Mutant{
		{
			Name: "closed-input-is-an-empty-file",
			Edits: []Edit{{
				File: "cmd/internal/cli/subcommand/streams.go",
				Old:  "flags&unix.O_ACCMODE == unix.O_RDWR {",
				New:  "flags&unix.O_ACCMODE == unix.O_ACCMODE {",
			}},
			Scenario: "TestInputsThatAreNone", Package: "cmd/internal/cli", Symptom: `standard input is closed`,
		},
		{
			Name: "lost-output-is-no-failure",
			Edits: []Edit{{
				File: "cmd/internal/cli/subcommand/streams.go",
				Old:  "\tif o.err != nil && (err == nil || errors.Is(err, ErrReported)) {",
				New:  "\tif o.err != nil && errors.Is(err, ErrReported) {",
			}},
			Scenario: "TestOutputThatIsLost", Package: "cmd/internal/cli", Symptom: `exit 0`,
		},
		{
			Name: "end-of-the-terminal-kills",
			Edits: []Edit{{
				File: "cmd/internal/cli/process.go",
				Old:  "\t\t\tctx, stop := untilHangup(command.Context())",
				New:  "\t\t\tctx, stop := context.WithCancel(command.Context())",
			}},
			Scenario: "TestSignals", Package: "cmd/internal/cli", Symptom: `exit -1`,
		},
		{
			Name: "hangup-that-is-ignored-ends",
			Edits: []Edit{{
				File: "cmd/internal/cli/process.go",
				Old:  "\tif signal.Ignored(syscall.SIGHUP) {",
				New:  "\tif signal.Ignored(syscall.SIGKILL) {",
			}},
			Scenario: "TestSignals", Package: "cmd/internal/cli", Symptom: `nobody asks|process already finished|hangup signal received`,
		},
		{
			Name: "sources-of-one-name",
			Edits: []Edit{{
				File: "cmd/internal/cli/files/upload.go",
				Old:  "\t\tif other, there := seen[name]; there {",
				New:  "\t\tif other, there := seen[name]; there && name == \"\" {",
			}},
			Scenario: "TestInputsThatAreNone", Package: "cmd/internal/cli", Symptom: `have the same name`,
		},
		{
			Name: "names-in-json-as-they-are",
			Edits: []Edit{{
				File: "cmd/internal/cli/display/json.go",
				Old:  "\treturn dfs.PrintableJSON(text.Bytes()), nil",
				New:  "\treturn text.Bytes(), nil",
			}},
			Scenario: "TestJSONIsPrintable", Package: "cmd/internal/cli/subcommand", Symptom: `is printed as it is`,
		},
	}
}

// ofBelief are bugs in what is believed of servers.
func ofBelief() []Mutant {
	return []Mutant{
		{
			Name: "one-chunk-in-two-places",
			Edits: []Edit{{
				File: "internal/clientcore/download/version.go",
				Old:  "\tif len(seen) < len(file.Chunks) {",
				New:  "\tif len(seen) < 0 {",
			}},
			Scenario: "TestImpossibleFiles", Package: "client", Symptom: `one chunk twice: got`,
		},
		{
			Name: "listing-without-end",
			Edits: []Edit{{
				File: "client/namespace.go",
				Old:  "l.poor > maxPoor",
				New:  "l.poor > maxEntries",
			}},
			Scenario: "TestListingsThatDoNotEnd", Package: "client", Symptom: `one at a time: got <nil>`,
		},
		{
			Name: "hints-to-anybody",
			Edits: []Edit{{
				File: "internal/rpc/leader/caller.go",
				Old:  "\tif c.known.has(v.hint) {\n\t\treturn true\n\t}",
				New:  "\tif v.hint != \"\" {\n\t\treturn true\n\t}",
			}},
			Scenario: "TestHintsToNobodyKnown", Package: "internal/rpc/leader", Symptom: `got ""|asked \d+ times`,
		},
		{
			Name: "lists-of-any-length",
			Edits: []Edit{{
				File: "internal/rpc/leader/response.go",
				Old:  "\t\tif d.made.Len() == d.Elements {",
				New:  "\t\tif d.made.Len() < 0 {",
			}, {
				File: "internal/rpc/leader/response.go",
				Old:  "d.made.Grow(min(i, d.Elements-i))",
				New:  "d.made.Grow(i)",
			}},
			Scenario: "TestAnswersThatAreTooLong", Package: "internal/rpc/leader", Symptom: `one entry too many: got <nil>`,
		},
		{
			Name: "words-of-others-without-end",
			Edits: []Edit{{
				File: "internal/protocol/error.go",
				Old:  "\tif len(message) > maxShownMessage {",
				New:  "\tif len(message) > maxShownMessage<<10 {",
			}},
			Scenario: "TestWordsOfOthers", Package: "internal/protocol", Symptom: `long: got`,
		},
		{
			Name: "a-byte-now-and-then-is-work",
			Edits: []Edit{{
				File: "internal/rpc/peer/stall.go",
				Old:  "\tif r.got += n; r.got >= r.pace {",
				New:  "\tif r.got += n; r.got > 0 {",
			}},
			Scenario: "TestPace", Package: "internal/rpc/peer", Symptom: `went on although hardly anything moved`,
		},
		{
			Name: "slow-senders-are-not-read",
			Edits: []Edit{{
				File: "internal/rpc/transport/exchange.go",
				Old:  "x.c.wakeAt(len(p)) && x.c.low > 0 {",
				New:  "x.c.wakeAt(len(p)) && x.c.low < 0 {",
			}},
			Scenario: "TestLongBodies", Package: "internal/rpc/transport", Symptom: `context deadline exceeded`,
		},
	}
}
