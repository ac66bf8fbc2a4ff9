package serverdir

import (
	"errors"
	"fmt"
	"os"
	"os/user"
	"path/filepath"
	"strconv"
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/localfs/owner"
)

// checkUser refuses a start that would leave files which the usual user cannot read, or that meets such files.
func (d *Dir) checkUser(uid int) error {
	usual, known := ownerOf(d.File(recordFile))
	if !known && uid == 0 { // others may own a directory that its group writes, as Kubernetes has it
		usual, known = ownerOf(d.Path)
	}
	if known && usual != uid {
		return fmt.Errorf("%s belongs to the user %s, and this is %s; nothing was changed; start the server as %[2]s, or hand over this directory and each --data-dir: chown -R %[3]s %[4]s",
			d.Path, userName(usual), userName(uid), dfs.ShellQuote(d.Path))
	}
	for _, name := range []string{Secret, Members, Meta, filepath.Join(Meta, owner.IdentityFile), filepath.Join(Data, owner.IdentityFile)} {
		other, known := ownerOf(d.File(name))
		if known && other != uid && errors.Is(unix.Access(d.File(name), unix.R_OK), unix.EACCES) {
			return fmt.Errorf("%s was written by the user %s; nothing was changed; take back this directory and each --data-dir: chown -R %s %s",
				d.File(name), userName(other), userName(uid), dfs.ShellQuote(d.Path))
		}
	}
	return nil
}

func ownerOf(path string) (uid int, known bool) {
	info, err := os.Stat(path)
	if err != nil {
		return 0, false // whoever opens it says why
	}
	return int(info.Sys().(*syscall.Stat_t).Uid), true
}

func userName(uid int) string {
	number := strconv.Itoa(uid)
	account, err := user.LookupId(number)
	if err != nil {
		return number
	}
	return account.Username
}
