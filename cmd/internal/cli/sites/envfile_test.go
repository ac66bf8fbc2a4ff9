package sites

import (
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

var envFiles = []struct{ text, want string }{
	{"A=a$b&c`d`;e #f", "a$b&c`d`;e #f"},
	{"\ufeffA=b\r\n", "b"},
	{"  A \t=  b c  \r\n\r\n", "b c"},
	{"# A=no\n; A=no\nwords\nA=first\nA=last", "last"},
	{`A='it'"'"'s $x \n'`, `it's $x \n`},
	{`A="\$ \" \\ \n"` + "\r\n", `$ " \ \n`},
	{`A=b"c"\\\ `, `b"c"\ `},
	{"A=b\\\nc", "bc"},
	{"A='b\nc'", "b\nc"},
	{"A=b=c==", "b=c=="},
	{"A=", ""},
	{`A="open`, "open"},
}

func TestAnEnvFileIsReadAsSystemdReadsIt(t *testing.T) {
	for _, c := range envFiles {
		if got := parseEnvFile(c.text); !maps.Equal(got, map[string]string{"A": c.want}) {
			t.Errorf("%q gives %q, not %q", c.text, got, c.want)
		}
	}
}

func FuzzEnvFile(f *testing.F) {
	for _, c := range envFiles {
		f.Add(c.text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		parseEnvFile(text)
		quoted := "A='" + strings.ReplaceAll(text, "'", `'"'"'`) + "'\r\n" // as the Ansible role writes it
		if got := parseEnvFile(quoted); !maps.Equal(got, map[string]string{"A": text}) {
			t.Errorf("%q gives %q", quoted, got)
		}
	})
}

func TestAnEnvFileReplacesTheAWSVariablesOfTheShell(t *testing.T) {
	for _, variable := range os.Environ() { // so that the test's end brings them back
		if key, value, _ := strings.Cut(variable, "="); strings.HasPrefix(key, "AWS_") {
			t.Setenv(key, value)
		}
	}
	for _, key := range []string{"AWS_ENDPOINT_URL", "AWS_SECRET_ACCESS_KEY", "DFS_KEY_FILE"} {
		t.Setenv(key, "of the shell")
	}
	name := filepath.Join(t.TempDir(), "offsite.env")
	if err := os.WriteFile(name, []byte("DFS_KEY_FILE=runner.key\r\nAWS_SECRET_ACCESS_KEY=a$b&c\r\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := useEnvFile(name); err != nil {
		t.Fatal(err)
	}
	if got := os.ExpandEnv("$AWS_ENDPOINT_URL|$AWS_SECRET_ACCESS_KEY|$DFS_KEY_FILE"); got != "|a$b&c|of the shell" {
		t.Errorf("the variables are %q", got)
	}
}
