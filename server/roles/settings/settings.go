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

// Flags are the flags of one daemon, together with the place where each was set.
type Flags struct {
	Role Role
	// Set has the flags that are settings, and ConfigFlag. Those that stood on the command
	// line are Changed.
	Set *pflag.FlagSet
	// Lists are the names of the flags that take values with commas between them.
	Lists []string
	// File, if it has a section for the role, is used in place of the file that ConfigFlag names.
	File *File

	fileName string            // the name of the config file in use; "" for none
	origins  map[string]string // by flag: FILE:LINE or $VARIABLE; "" for the command line
}

// Variable returns the name of the variable of a flag: DFS_NAMENODE_META_DIR for meta-dir.
func Variable(role Role, flag string) string {
	return strings.ToUpper("DFS_" + string(role) + "_" + strings.ReplaceAll(flag, "-", "_"))
}

// Help returns the paragraph of a daemon's help that explains flags, variables and the config file, with the given
// flag and value as the example.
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
		} else if value, found := arguments.LookupEnv(variable); found && err == nil {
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
		if err := f.applyEntry(e); err != nil {
			return err
		}
	}
	return f.checkPaths()
}

// entries returns the settings of this role in the config file, and records the name of that file in f.fileName.
func (f *Flags) entries() ([]entry, error) {
	if section := f.File.section(f.Role); section != nil {
		f.fileName = f.File.Name
		return section.entries, nil
	}
	config := f.Set.Lookup(ConfigFlag)
	if !config.Changed {
		return nil, nil
	}
	f.fileName = config.Value.String()
	if f.fileName == "" {
		return nil, f.Locate(arguments.Empty("-" + ConfigFlag))
	}
	file, err := Read(f.fileName)
	if err != nil {
		return nil, err
	}
	if err := file.RequireSection(); err != nil {
		return nil, err
	}
	section := file.section(f.Role)
	if section == nil {
		return nil, arguments.Errorf("%s: there is no section %s; add one, or name the file that has it", f.fileName, f.Role)
	}
	return section.entries, nil
}

// applyEntry sets the flag of one entry of the config file.
func (f *Flags) applyEntry(e entry) error {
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

// suggestion returns a "did you mean" sentence with the flags that are spelt almost like key, or "" if there are none.
func (f *Flags) suggestion(key string) string {
	const minLength = 3 // a shorter text would match too much
	noSeparators := strings.NewReplacer("-", "", "_", "")
	key = noSeparators.Replace(strings.ToLower(key))
	if len(key) < minLength {
		return ""
	}
	var near []string
	f.Set.VisitAll(func(flag *pflag.Flag) {
		name := noSeparators.Replace(flag.Name)
		startsWithName := len(name) >= minLength && strings.HasPrefix(key, name)
		if startsWithName || strings.Contains(name, key) {
			near = append(near, flag.Name)
		}
	})
	if near == nil {
		return ""
	}
	return "did you mean " + strings.Join(near, " or ") + "? "
}

// set gives a flag its value, marks it as Changed, and records its origin, which is FILE:LINE or $VARIABLE.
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
	flag.Changed = true
	f.origins[flag.Name] = origin
	return nil
}

// Locate prefixes an error with the place where the bad setting was written. It finds the first flag in the message
// that was set, and uses that flag's FILE:LINE or variable; a flag from the command line gets no prefix. Without such
// a flag, the prefix is the config file, if any. Nil stays nil; any other error becomes an *arguments.Error.
func (f *Flags) Locate(err error) error {
	if err == nil {
		return nil
	}
	place := f.fileName
	flagName := regexp.MustCompile(`(?:^| )--?([a-z0-9-]+)`)
	for _, match := range flagName.FindAllStringSubmatch(err.Error(), -1) {
		if origin, wasSet := f.origins[match[1]]; wasSet {
			place = origin
			break
		}
	}
	if place == "" {
		return arguments.Errorf("%s", err)
	}
	return arguments.Errorf("%s: %s", place, err)
}

// Strays returns the environment variables that have this daemon's prefix but belong to no flag. They are not
// refused, because Kubernetes sets such variables, like DFS_NAMENODE_PORT, for a Service named dfs-namenode.
func (f *Flags) Strays() (names []string) {
	known := make(map[string]bool)
	f.Set.VisitAll(func(flag *pflag.Flag) { known[Variable(f.Role, flag.Name)] = true })
	prefix := Variable(f.Role, "")
	for _, variable := range os.Environ() {
		name, _, _ := strings.Cut(variable, "=")
		if strings.HasPrefix(name, prefix) && !known[name] {
			names = append(names, name)
		}
	}
	return names
}

// Repeated returns the list flags that stood on the command line more than once. Only the last value
// counts, so that a wrapper script can set a default.
func (f *Flags) Repeated() (names []string) {
	f.Set.VisitAll(func(flag *pflag.Flag) {
		if text, ok := flag.Value.(*arguments.Text); ok && text.Repeated() && slices.Contains(f.Lists, flag.Name) {
			names = append(names, "-"+flag.Name)
		}
	})
	return names
}
