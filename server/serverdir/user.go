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

// checkUser refuses a start as the user uid in two cases. If the directory belongs to another user, the start would
// leave files that this owner cannot read. And an earlier start as another user may have left files that uid cannot
// read.
func (d *Dir) checkUser(uid int) error {
	serverUID, known := ownerOf(d.File(recordFile))
	// Without server.json, only root is compared with the owner of the directory. Other users may rightly write to
	// a directory that they do not own, through its group, as on a Kubernetes volume.
	if !known && uid == 0 {
		serverUID, known = ownerOf(d.Path)
	}
	if known && serverUID != uid {
		return fmt.Errorf("%s belongs to the user %s, and this is %s; nothing was changed; start the server as %[2]s, or hand over this directory and each --data-dir: chown -R %[3]s %[4]s",
			d.Path, userName(serverUID), userName(uid), dfs.ShellQuote(d.Path))
	}
	for _, name := range []string{Secret, Members, Meta, filepath.Join(Meta, owner.IdentityFile), filepath.Join(Data, owner.IdentityFile)} {
		fileUID, known := ownerOf(d.File(name))
		if !known || fileUID == uid {
			continue
		}
		if err := unix.Access(d.File(name), unix.R_OK); errors.Is(err, unix.EACCES) {
			return fmt.Errorf("%s was written by the user %s; nothing was changed; take back this directory and each --data-dir: chown -R %s %s",
				d.File(name), userName(fileUID), userName(uid), dfs.ShellQuote(d.Path))
		}
	}
	return nil
}

func ownerOf(path string) (uid int, known bool) {
	info, err := os.Stat(path)
	if err != nil {
		return 0, false // the code that opens the file later reports the error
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
