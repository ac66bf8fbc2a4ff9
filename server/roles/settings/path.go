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

var (
	// pathFlag matches the flags that name a local file or directory.
	pathFlag = regexp.MustCompile(`-dir$|-file$|tls-cert$|tls-key$|host-key$|master-key$`)
	// unexpanded matches ~/x, $HOME, ${X}, $(X) and %X%.
	unexpanded = regexp.MustCompile(`^~|\$[A-Za-z_{(]|%[A-Za-z_]+%`)
	// glob matches /disk*, /disk{1,2} and /disk[1-4].
	glob = regexp.MustCompile(`[*{}]|\[\w+-\w+\]`)
	// bullet matches list markers, as in "-/a -/b", including the dashes and bullets of a word processor. YAML reads
	// a list as a single string if no space follows the dashes.
	bullet = regexp.MustCompile(`^[\p{Pd}−•*+]\s*[./~]|^[\p{Pd}−•].|\s[\p{Pd}−•*+](/|\./|~)`)
	// joined matches several paths in one string, as in "/a /b" or "/a:/b".
	joined = regexp.MustCompile(`[\s;:,|](/|\./|~)|[\n\r]\S`)
)

// CheckPath refuses a local path that a shell would have read in another way: taken literally, it
// would create a directory that nobody meant. A path that exists is always taken literally.
func CheckPath(path string) error {
	if _, err := os.Lstat(path); err == nil {
		return nil
	}
	switch {
	case unexpanded.MatchString(path):
		return fmt.Errorf("~ and variables are not expanded in %.200q; write the full path", path)
	case strings.IndexAny(path, `"'[`) == 0:
		return fmt.Errorf("the quotes or brackets in %.200q would become part of the name; remove them", path)
	case bullet.MatchString(path):
		return fmt.Errorf("%.200q looks like a list or a flag, not like a path; in YAML, begin each item of a list with a plain dash and a space", path)
	case glob.MatchString(path):
		return fmt.Errorf("patterns are not expanded in %.200q; write each path in full", path)
	case joined.MatchString(path):
		return fmt.Errorf("%.200q looks like several paths; where a list is allowed, separate them with commas", path)
	case path != strings.TrimSpace(path):
		return fmt.Errorf("%.200q begins or ends with a space; remove it", path)
	}
	return nil
}

// checkPaths applies CheckPath to the flags that were set.
func (f *Flags) checkPaths() (err error) {
	f.Set.VisitAll(func(flag *pflag.Flag) {
		if err != nil || !flag.Changed || !pathFlag.MatchString(flag.Name) {
			return
		}
		value := flag.Value.String()
		isURL := strings.Contains(value, "://")
		if isURL || strings.TrimSpace(value) == "" {
			return
		}
		paths := []string{value}
		if slices.Contains(f.Lists, flag.Name) {
			paths = arguments.SplitList(value)
		}
		for _, path := range paths {
			if mistake := CheckPath(path); mistake != nil {
				err = f.Locate(fmt.Errorf("-%s: %w", flag.Name, mistake))
				return
			}
		}
	})
	return err
}
