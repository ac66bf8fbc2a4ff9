package namespace

import (
	"fmt"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/health"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/namenode/internal/api"
)

// namingTrash extends a NoSpace error with advice: how much the trash holds, and how to empty it. Only an admin is told
// whose deletions those are. Other errors are returned unchanged.
func (n *Namespace) namingTrash(c *api.Request, rejection error) error {
	if dfs.CodeOf(rejection) != dfs.NoSpace {
		return rejection
	}
	advice := ""
	n.State.Read(func(s *fsm.State) {
		v, err := s.As(c.By)
		trash := health.TrashOf(s.TrashedBy)
		if err != nil || trash.Bytes == 0 {
			return
		}
		if v.Admin() {
			advice = fmt.Sprintf("; the trash holds %s, which 'dfs trash empty --all' deletes for good", trash)
			return
		}
		advice = fmt.Sprintf("; the trash holds %s, which an admin's 'dfs trash empty --all' deletes for good", health.Size(trash.Bytes))
		for key, bytes := range s.TrashedBy {
			if key == v.Key() {
				advice += fmt.Sprintf("; 'dfs trash empty' deletes your %s", health.Size(bytes))
			}
		}
	})
	return dfs.Errorf(dfs.NoSpace, "%w%s", rejection, advice)
}
