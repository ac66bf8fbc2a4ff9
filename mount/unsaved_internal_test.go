//go:build linux

package mount

import (
	"errors"
	"os"
	"slices"
	"testing"
)

func TestLostBytesGoToAPrivateDirectoryOutsideTheMount(t *testing.T) {
	top := t.TempDir()
	point, fallback := top+"/mount", top+"/fallback"
	err := errors.Join(os.Mkdir(point, 0o700), os.Mkdir(top+"/shared", 0o700), os.Chmod(top+"/shared", 0o777), os.Mkdir(top+"/private", 0o700),
		os.Symlink("private", top+"/link"), os.Symlink("mount", top+"/home"), os.WriteFile(top+"/file", nil, 0o600))
	if err != nil {
		t.Fatal(err)
	}
	for first, want := range map[string]string{
		top + "/new/saved":  top + "/new/saved",
		top + "/private":    top + "/private",
		top + "/shared":     fallback,
		top + "/link":       fallback,
		top + "/file/saved": fallback,
		top + "/home/saved": fallback,
		point + "/saved":    fallback,
		"relative":          fallback,
	} {
		got := durableDir(point, []string{first, fallback})
		if info, err := os.Stat(got); got != want || err != nil || info.Mode().Perm() != 0o700 {
			t.Errorf("%s: got %q, want %q with mode 700: %v", first, got, want, err)
		}
	}
}

func TestTheDefaultPlacesOfLostBytes(t *testing.T) {
	t.Setenv("HOME", "/home/u")
	for _, test := range []struct {
		uid   int
		state string
		want  []string
	}{
		{0, "/state", []string{"/var/lib/dfs-mount/saved", "/var/tmp/dfs-saved-0"}},
		{7, "/state", []string{"/state/dfs/saved", "/var/tmp/dfs-saved-7"}},
		{7, "", []string{"/home/u/.local/state/dfs/saved", "/var/tmp/dfs-saved-7"}},
	} {
		t.Setenv("XDG_STATE_HOME", test.state)
		if got := stateDirs(test.uid); !slices.Equal(got, test.want) {
			t.Errorf("%+v: got %q", test, got)
		}
	}
}
