package files

import (
	"github.com/spf13/cobra"

	"github.com/dfs-go/dfs-go/cmd/internal/cli/verb"
)

// verbs makes the commands of one run.
type verbs struct{ *verb.Run }

// Moving returns the verbs that move data into and out of a cluster.
func Moving(r *verb.Run) []*cobra.Command {
	v := &verbs{r}
	return v.completeRemote(v.upload(), v.download(), v.sync(), v.append(), v.cat(), v.head(), v.tail())
}

// Looking returns the verbs that look at files and directories.
func Looking(r *verb.Run) []*cobra.Command {
	v := &verbs{r}
	return v.completeRemote(v.ls(), v.tree(), v.find(), v.stat(), v.du(), v.df(), v.checksum(), v.watch())
}

// Changing returns the verbs that change files and directories where they are.
func Changing(r *verb.Run) []*cobra.Command {
	v := &verbs{r}
	return v.completeRemote(v.mkdir(), v.touch(), v.truncate(), v.cp(), v.mv(), v.ln(), v.rm(), v.attr(), v.setfattr(), v.getfattr(), v.setrep())
}

// Protecting returns the verbs that keep files from harm: trash, snapshots, quotas and locks.
func Protecting(r *verb.Run) []*cobra.Command {
	v := &verbs{r}
	return v.completeRemote(v.trash(), v.snapshot(), v.quota(), v.lock())
}
