package cli_test

import (
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/dfs-go/dfs-go/cmd/internal/cli"
	"github.com/dfs-go/dfs-go/internal/auth/credential"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

func TestOtherUsersSeeNoTokenAmongTheArguments(t *testing.T) {
	const secret = "qwertzuiopasdfghjklyxcvbnm"
	args := []string{"server", "--join", "dfs-token-1-" + secret, "--join=dfs-token-1-" + secret, "dfs-key-1-a", "--dir", "/srv/dfs-one"}
	command := exec.CommandContext(t.Context(), os.Args[0], args...)
	command.Env = append(os.Environ(), programVariable+"=arguments")
	output, err := command.Output()
	got, shown, _ := strings.Cut(string(output), "\n")
	if err != nil || got != strings.Join(args, " ") {
		t.Errorf("the program gets %q, %v", got, err)
	}
	if strings.Contains(shown, secret[len(secret)-5:]) || !strings.Contains(shown, `\x00--dir\x00/srv/dfs-one\x00`) {
		t.Errorf("others see %s", shown)
	}
}

func TestATokenFromStandardInput(t *testing.T) {
	token := credential.Token{
		Secret: credential.NewTokenSecret(), Cluster: dfs.ClusterID(strings.Repeat("ab", 16)), CA: credential.NewSecret().Fingerprint(), Hosts: []string{"127.0.0.1:8000"},
	}.Text()
	dir := t.TempDir()
	for input, says := range map[string]string{token + "\n": "gets --join=TOKEN", "\n": "which is empty", "nonsense": "--join"} {
		if got := run(t, cli.Main, input, "server", "next-start", "--dir", dir, "--join", "-"); !strings.Contains(got.out+got.errors, says) {
			t.Errorf("%q: %+v", input, got)
		}
	}
}
