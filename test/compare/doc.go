// Package compare runs the last release beside today's program, and compares their results.
// Run it as root with 'make suite NAME=compat', or alone:
//
//	make bin/dfs && go test ./test/compare -binary=$PWD/bin/dfs
//
// testdata/transcript.txt has the command lines and S3 requests, in sections. Each program runs
// each section on a new cluster of three servers, with the functions of testdata/shell.sh. A run
// has its own network and mounts, so both programs see the same addresses and paths.
//
// The result of a line is a set of fields: its exit code, its error code, and the parts of its
// output (result_test.go). What varies from run to run is masked (varying_test.go). Any other
// difference fails, unless reasons_test.go has a row for it. A row that matches nothing fails, too.
//
// -old and -new choose other commits, whose programs are built and kept in bin/. The table of
// reasons does not apply then. After a change of the transcript, give both flags the same commit:
// a program must not differ from itself. -artifacts keeps the output of each line and the servers' logs.
package compare
