//go:build linux

package troubles

import (
	"os/exec"
	"regexp"
	"slices"
	"strings"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/health"
	"github.com/dfs-go/dfs-go/test/testbed/faults"
)

// step is one of a remedy: a command of the advice, or work that it describes in words.
type step struct {
	command  string // how it begins; $ stands for its end
	inspects bool   // so it may report trouble by its exit code
	shows    string // in its output
	work     func(*scene)
}

// run is a command that changes something, and must succeed.
func run(command string) step { return step{command: command} }

// look is a command that only inspects.
func look(command, shows string) step { return step{command: command, inspects: true, shows: shows} }

func byHand(work func(*scene)) step { return step{work: work} }

// addMachine follows that advice with a server of this kind.
func addMachine(server faults.Server) []step {
	return []step{byHand(func(s *scene) { s.newcomer = server }), run("dfs admin token"), run("dfs server --join")}
}

var (
	quotedCommand = regexp.MustCompile("`([^`]+)`")
	ipAddress     = regexp.MustCompile(`\b\d+\.\d+\.\d+\.\d+\b`)
	serverToken   = regexp.MustCompile(`dfs-[a-z]+-\S{20,}`)
	placeholder   = regexp.MustCompile(`\b[A-Z]+\b`)
)

// advised is a command, and the sentence that it stands in.
type advised struct{ command, sentence string }

func commandsOf(f health.Finding) (all []advised) {
	for _, sentence := range f.Advice {
		for _, match := range quotedCommand.FindAllStringSubmatch(sentence, -1) {
			all = append(all, advised{match[1], sentence})
		}
	}
	return all
}

func (st step) takes(a advised) bool {
	return st.command != "" && strings.HasPrefix(a.command+"$", st.command)
}

func (tr trouble) takes(a advised) bool {
	return slices.ContainsFunc(tr.remedy, func(st step) bool { return st.takes(a) })
}

// follow takes the steps of a remedy, with the commands from the text of the findings. The trouble
// must run a command of each finding. The others are alternatives, which some trouble must run.
func (s *scene) follow(tr *trouble, found []health.Finding) {
	var offered []advised
	for _, f := range found {
		commands := commandsOf(f)
		if len(commands) > 0 && !slices.ContainsFunc(commands, tr.takes) {
			s.t.Errorf("%s: no command of %s is run: %q", tr.name, f.Cause, f.Advice)
		}
		for _, a := range commands {
			if !slices.ContainsFunc(allTroubles(), func(other trouble) bool { return other.takes(a) }) {
				s.t.Errorf("%s advises %q, which no trouble runs", f.Cause, a.command)
			}
			if !slices.Contains(offered, a) {
				offered = append(offered, a)
			}
		}
	}
	for _, st := range tr.remedy {
		if st.work != nil {
			st.work(s)
			continue
		}
		s.take(tr, st, offered)
	}
}

// take runs the command of a step once on each machine that the advice has it for.
func (s *scene) take(tr *trouble, st step, offered []advised) {
	done := make(map[[2]string]bool)
	for _, a := range offered {
		if !st.takes(a) {
			continue
		}
		command := s.fill(a.command)
		for _, machine := range s.machinesOf(a) {
			if done[[2]string{machine, command}] {
				continue
			}
			done[[2]string{machine, command}] = true
			output, err := s.execute(machine, command)
			if err != nil && !st.inspects || !strings.Contains(output, s.fill(st.shows)) {
				s.t.Fatalf("%s: %s: %v; want %q in:\n%s", tr.name, command, err, s.fill(st.shows), output)
			}
		}
	}
	if len(done) == 0 {
		s.t.Fatalf("%s: the advice has no %q: %q", tr.name, st.command, offered)
	}
}

// machinesOf returns the server that a sentence names, unless that is lost. A unit is otherwise meant
// on all servers, and any other command on no particular one.
func (s *scene) machinesOf(a advised) []string {
	address := ipAddress.FindString(quotedCommand.ReplaceAllString(a.sentence, ""))
	switch {
	case strings.HasPrefix(a.command, "dfs "):
	case address != "":
		return slices.DeleteFunc(s.Servers(), func(id string) bool { return s.Address(id) != address })
	case strings.HasPrefix(a.command, "systemctl "):
		return s.Servers()
	}
	return []string{""}
}

// fill puts in what the operator would for words like FILE.
func (s *scene) fill(text string) string {
	return placeholder.ReplaceAllStringFunc(text, func(word string) string {
		if value, known := s.words[word]; known {
			return value
		}
		return word
	})
}

// execute runs a command. The bed stands in for systemd, which the machines of a test do not have.
func (s *scene) execute(machine, command string) (output string, err error) {
	command = strings.TrimPrefix(command, "runuser -u dfs -- ") // the servers run as the user of the test
	command = strings.Replace(command, " -o dfs -g dfs", "", 1)
	words := strings.Fields(command)
	switch {
	case command == "systemctl start dfs":
		s.Start(machine)
	case command == "systemctl stop dfs":
		s.stop(machine)
	case command == "systemctl restart dfs":
		s.restart(machine)
	case command == "journalctl -u dfs -n 20":
		lines := slices.Collect(strings.Lines(s.Log(machine)))
		output = strings.Join(lines[max(0, len(lines)-20):], "")
	case command == "timedatectl set-ntp true":
		s.setClock(machine, "0s")
	case strings.HasPrefix(command, "dfs server "):
		id := s.NewServer(s.newcomer)
		s.StartServer(id, slices.Concat(words[2:], []string{"--quiet"})...)
		s.ServerFile(id, "env")
	case command == "dfs admin token":
		output, err = s.shell(command)
		s.words["TOKEN"] = serverToken.FindString(output)
	case command == "dfs admin secret rotate":
		s.WhileSecretChanges(func(*client.Client) { output, err = s.shell(command) })
		s.client = s.Client()
		s.admin = admin.New(s.client)
	case command == "dfs top":
		return s.shell(command + " --count 1") // instead of Ctrl-C
	case slices.Contains([]string{"dfs", "df", "du", "dmesg", "install", "iostat", "quota", "mv"}, words[0]):
		return s.shell(command)
	default:
		s.t.Fatalf("the bed has nothing to run %q with", command)
	}
	return output, err
}

// shell runs a command line with the credentials of an administrator.
func (s *scene) shell(line string) (string, error) {
	dfs := s.Command()
	command := exec.CommandContext(s.t.Context(), "bash", "-c", `dfs() { "$0" "$@"; }; `+line, dfs.Path)
	command.Env, command.SysProcAttr = dfs.Env, dfs.SysProcAttr
	output, err := command.CombinedOutput()
	return string(output), err
}
