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
	{"A=b\r\n", "b"},
	{"  A \t=  b c  \r\n\r\n", "b c"},
	{"# A=no\n; A=no\nwords\nA=first\nA=last", "last"},
	{`A='it'"'"'s $x \n'`, `it's $x \n`},
	{`A="\$ \" \\ \n"` + "\r\n", `$ " \ \n`},
	{`A=b"c"\\\ `, `b"c"\ `},
	{"A=b\\\nc", "bc"},
	{"A='b\nc'", "b\nc"},
	{"A=b=c==", "b=c=="},
	{"A=", ""},
	{"# export AWS_A='\nA=it's", "it's"},
}

func TestAnEnvFileIsReadAsSystemdReadsIt(t *testing.T) {
	for _, c := range envFiles {
		if got, err := parseEnvFile(c.text); err != nil || !maps.Equal(got, map[string]string{"A": c.want}) {
			t.Errorf("%q gives %q and %v, not %q", c.text, got, err, c.want)
		}
	}
}

func TestAMistakeInAnEnvFileIsNamedWithoutTheSecret(t *testing.T) {
	for text, want := range map[string]string{
		"A=b\nexport AWS_KEY=hush\n":               "line 2 begins with 'export'",
		"\ufeff# c\r\n\r\n export\tAWS_KEY = hush": "line 3 begins with 'export'",
		"A='b\nc'\nAWS_KEY=\"hush\n":               "line 3 opens a quote",
		"A\x00W\x00S\x00_\x00=\x00":                "it has a NUL byte",
		"AWS_KEY='hush":                            "line 1 opens a quote",
		"AWS_KEY=\"hush\nB=\"c\"\n":                "line 1 opens a quote",
		"\nFLAGS='-v\nAWS_KEY='hush'\n":            "line 2 opens a quote",
	} {
		name := filepath.Join(t.TempDir(), "offsite.env")
		if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		err := useEnvFile(name)
		if err == nil || !strings.Contains(err.Error(), name+" cannot be used: "+want) || strings.Contains(err.Error(), "hush") {
			t.Errorf("%q gives %v, not %q", text, err, want)
		}
	}
}

func FuzzEnvFile(f *testing.F) {
	for _, c := range envFiles {
		f.Add(c.text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		_, _ = parseEnvFile(text)                                          // it must not panic
		quoted := "A='" + strings.ReplaceAll(text, "'", `'"'"'`) + "'\r\n" // as the Ansible role writes it
		if got, err := parseEnvFile(quoted); !maps.Equal(got, map[string]string{"A": text}) && (err == nil || !strings.Contains(text, "AWS_")) {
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
