package settings

import (
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/pflag"

	"github.com/dfs-go/dfs-go/internal/arguments"
)

// ConfigFlag is the name of the flag that names the file.
const ConfigFlag = "config"

// Flags are those of one daemon.
type Flags struct {
	Role Role
	// Set has the flags that are settings, and ConfigFlag. Those that stood on the command
	// line are Changed.
	Set *pflag.FlagSet
	// Lists are the names of the flags that take values with commas between them.
	Lists []string
	// File, if it has a section for the role, is used in place of the one that ConfigFlag names.
	File *File

	file    string            // the name of the config file in use; "" for none
	origins map[string]string // by flag: FILE:LINE or $VARIABLE; "" for the command line
}

// Variable returns the name of the variable of a flag: DFS_NAMENODE_META_DIR for meta-dir.
func Variable(role Role, flag string) string {
	return strings.ToUpper("DFS_" + string(role) + "_" + strings.ReplaceAll(flag, "-", "_"))
}

// Help says the rule by an example of a flag and its value, for the help of a daemon.
func Help(role Role, flag, value string) string {
	return fmt.Sprintf(`Each setting is a flag, an environment variable, and a key in the YAML file of
--config. The flag overrides the variable, which overrides the file:
  --%[2]s %[3]s
  %[4]s=%[3]s
  %[1]s: {%[2]s: %[3]s}
'dfs config check FILE' validates a file.`, role, flag, value, Variable(role, flag))
}

// Fill sets the flags that are not Changed from their variables, and then from the section of the
// config file, if any. Errors: *arguments.Error, which begins with the file and the
// line, or with the variable.
func (f *Flags) Fill() (err error) {
	f.origins = make(map[string]string)
	f.Set.VisitAll(func(flag *pflag.Flag) {
		variable := Variable(f.Role, flag.Name)
		if flag.Changed {
			f.origins[flag.Name] = ""
		} else if value, there := arguments.LookupEnv(variable); there && err == nil {
			err = f.set(flag, value, "$"+variable)
		}
	})
	if err != nil {
		return err
	}
	entries, err := f.entries()
	if err != nil {
		return err
	}
	for _, e := range entries {
		if err := f.take(e); err != nil {
			return err
		}
	}
	return f.checkPaths()
}

// entries returns what the config file says to this role.
func (f *Flags) entries() ([]entry, error) {
	if section := f.File.section(f.Role); section != nil {
		f.file = f.File.Name
		return section.entries, nil
	}
	config := f.Set.Lookup(ConfigFlag)
	if !config.Changed {
		return nil, nil
	}
	f.file = config.Value.String()
	if f.file == "" {
		return nil, f.Locate(arguments.Empty("-" + ConfigFlag))
	}
	file, err := Read(f.file)
	if err != nil {
		return nil, err
	}
	if err := file.RequireSection(); err != nil {
		return nil, err
	}
	section := file.section(f.Role)
	if section == nil {
		return nil, arguments.Errorf("%s: there is no section %s; add one, or name the file that has it", f.file, f.Role)
	}
	return section.entries, nil
}

// take sets the flag of one entry of the config file.
func (f *Flags) take(e entry) error {
	flag := f.Set.Lookup(e.key)
	switch {
	case e.key == ConfigFlag:
		return arguments.Errorf("%s: a config file cannot name another; remove this line", e.location)
	case flag == nil:
		return arguments.Errorf("%s: a %s has no setting %.40q; %s'dfs %s --help' lists them", e.location, f.Role, e.key, f.suggestion(e.key), f.Role)
	case e.list && !slices.Contains(f.Lists, e.key):
		return arguments.Errorf("%s: %s takes one value, not a list", e.location, e.key)
	case flag.Changed: // the command line or a variable overrides the file
		return nil
	}
	return f.set(flag, e.value, e.location)
}

// suggestion names the flags that are spelt almost like a key.
func (f *Flags) suggestion(key string) string {
	plain := strings.NewReplacer("-", "", "_", "")
	key = plain.Replace(strings.ToLower(key))
	var near []string
	f.Set.VisitAll(func(flag *pflag.Flag) {
		if name := plain.Replace(flag.Name); len(key) > 2 && (strings.Contains(name, key) || len(name) > 2 && strings.HasPrefix(key, name)) {
			near = append(near, flag.Name)
		}
	})
	if near == nil {
		return ""
	}
	return "did you mean " + strings.Join(near, " or ") + "? "
}

func (f *Flags) set(flag *pflag.Flag, value, origin string) error {
	if err := flag.Value.Set(value); err != nil {
		advice := err.Error()
		switch flag.Value.Type() { // the flag packages say no more than "parse error"
		case "bool":
			advice = "write true or false"
		case "int", "int64", "uint64":
			advice = "write a whole number that is not below zero"
		}
		return arguments.Errorf("%s: %s cannot have this value: %s", origin, flag.Name, advice)
	}
	flag.Changed, f.origins[flag.Name] = true, origin
	return nil
}

// Locate prefixes an error with the place where the bad setting was written: the FILE:LINE or the variable of the
// first flag that the message names and that was set, or else the config file. Nil stays nil; any other error
// becomes an *arguments.Error.
func (f *Flags) Locate(complaint error) error {
	if complaint == nil {
		return nil
	}
	place := f.file
	for _, named := range regexp.MustCompile(`(?:^| )--?([a-z0-9-]+)`).FindAllStringSubmatch(complaint.Error(), -1) {
		if origin, set := f.origins[named[1]]; set {
			place = origin
			break
		}
	}
	if place == "" {
		return arguments.Errorf("%s", complaint)
	}
	return arguments.Errorf("%s: %s", place, complaint)
}

// Strays returns the variables that begin like those of this daemon and belong to no flag. They
// are not refused: Kubernetes makes such names for a service that is called like a daemon.
func (f *Flags) Strays() (names []string) {
	known := make(map[string]bool)
	f.Set.VisitAll(func(flag *pflag.Flag) { known[Variable(f.Role, flag.Name)] = true })
	for _, variable := range os.Environ() {
		if name, _, _ := strings.Cut(variable, "="); strings.HasPrefix(name, Variable(f.Role, "")) && !known[name] {
			names = append(names, name)
		}
	}
	return names
}

// Repeated returns the lists that stood on the command line more than once. Only the last value
// counts, so that a wrapper script can set a default.
func (f *Flags) Repeated() (names []string) {
	f.Set.VisitAll(func(flag *pflag.Flag) {
		if text, ok := flag.Value.(*arguments.Text); ok && text.Repeated() && slices.Contains(f.Lists, flag.Name) {
			names = append(names, "-"+flag.Name)
		}
	})
	return names
}
