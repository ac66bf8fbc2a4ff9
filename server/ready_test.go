package server

import (
	"strings"
	"testing"
)

func TestTheHealthCheckFindsAServer(t *testing.T) {
	for line, want := range map[string]string{
		"/usr/bin/dfs server --init --quiet --advertise dfs":     DefaultDir,
		"dfs --quiet server --init --dir /data --advertise=host": "/data",
		"dfs server --dir=/data":                                 "/data",
		"/usr/bin/dfs server ready --if-running":                 "",
		"/usr/bin/dfs admin server ls":                           "",
		"/usr/bin/dfs gateway --s3 :9100":                        "",
		"minio server /data":                                     "",
		"":                                                       "",
	} {
		if dir, found := serverDirIn(strings.Split(line, " ")); dir != want || found != (want != "") {
			t.Errorf("%q: %q, %t; want %q", line, dir, found, want)
		}
	}
}
