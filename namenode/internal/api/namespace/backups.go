package namespace

import (
	"cmp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/namenode/internal/api"
)

// These handlers serve the backup of files: schedules of snapshots, and off-site copies of a directory. A point is one
// restore point of such a copy. Backups of the namespace itself are in package backup.

func scheduleCommand(p *parser, r *protocol.ScheduleRequest) fsm.Command {
	return &fsm.ScheduleSnapshots{Path: p.path(r.Path), Schedule: r.Schedule}
}

func reportOffsiteCommand(p *parser, r *protocol.OffsiteRequest) fsm.Command {
	return &fsm.ReportOffsite{
		Path: p.path(r.Path), Target: p.text("the target", r.Target, dfs.MaxTargetLength), Seconds: r.Seconds,
		Point: p.text("the point", r.Point, dfs.MaxNameLength), Taken: r.Taken, Forget: r.Forget, Whole: r.Whole,
	}
}

// getSettings returns the settings of a tree that an off-site copy needs, and that a listing does not show: its
// snapshot schedules, its known copies, and a page of its quotas.
func (n *Namespace) getSettings(c *api.Request) (api.Reply, error) {
	path, err := c.Path()
	if err != nil {
		return api.Reply{}, err
	}
	from, err := strconv.ParseUint(cmp.Or(c.Query.Get(protocol.QueryCursor), "0"), 10, 64)
	if err != nil {
		return api.Reply{}, dfs.Errorf(dfs.Invalid, "the cursor is not one that an earlier response gave")
	}
	if err := c.Account.Take(c.Context(), shortPage); err != nil {
		return api.Reply{}, err
	}
	reply := protocol.SettingsReply{Time: n.ClusterTime().UTC(), Quotas: []protocol.DirectoryQuota{}}
	err = n.State.ReadAs(c.By, func(v fsm.View, s *fsm.State) (err error) {
		reply.ClusterID, reply.Generation = s.ClusterID(), s.Generation()
		if reply.Schedule, err = v.Schedule(path); err != nil {
			return err
		}
		for _, known := range s.OffsiteCopies() {
			if known.Dir == path && v.May(dfs.RightBackup, path) {
				reply.Offsite = append(reply.Offsite, protocol.KnownCopy{Target: known.Target, Point: known.Point})
			}
		}
		if from == 0 { // only on the first page
			reply.Schedules, reply.MoreSchedules = schedulesWithin(c, v, s, path)
		}
		next, err := v.Quotas(path, from, protocol.DefaultListLimit, func(inode uint64, quota dfs.Quota) {
			reply.Quotas = append(reply.Quotas, protocol.DirectoryQuota{Inode: inode, Quota: quota})
		})
		if next != 0 {
			reply.Cursor = strconv.FormatUint(next, 10)
		}
		return err
	})
	return api.OK(reply), err
}

// schedulesWithin returns the schedules in a tree that the caller may read, as far as they fit in a reply.
func schedulesWithin(c *api.Request, v fsm.View, s *fsm.State, top dfs.Path) (shown []protocol.ScheduledDirectory, more bool) {
	const maxPathBytes = 64 << 10
	all := slices.DeleteFunc(s.Schedules(), func(dir fsm.ScheduledDirectory) bool {
		visible := dir.Path.Within(top) && v.Authorize(dfs.RightRead, dir.Path) == nil && v.Sees(top, dir.Path)
		return !visible
	})
	slices.SortFunc(all, func(a, b fsm.ScheduledDirectory) int { // the shallowest first
		first := a.Path.String()
		second := b.Path.String()
		return cmp.Or(strings.Count(first, "/")-strings.Count(second, "/"), strings.Compare(first, second))
	})
	shown = []protocol.ScheduledDirectory{}
	size := 0
	for _, dir := range all {
		size += len(dir.Path.String())
		if len(shown) == protocol.MaxListedSchedules || size > maxPathBytes {
			return shown, true
		}
		row := protocol.ScheduledDirectory{Path: c.Shown(dir.Path.String()), Schedule: dir.Schedule}
		// A scheduled snapshot is named after its time. Find the newest, skipping snapshots with other names.
		for _, name := range slices.Backward(s.SnapshotNames(dir.Inode)) {
			if taken, err := time.Parse(dfs.ScheduledSnapshotLayout, name); err == nil {
				row.Newest = taken
				break
			}
		}
		shown = append(shown, row)
	}
	return shown, false
}

// listAliases returns a page of a directory's aliases, each a name with the rest of the S3 key that it stands for. An
// empty page ends the listing.
func (n *Namespace) listAliases(c *api.Request) (api.Reply, error) {
	const pageBytes = 64 << 10
	path, err := c.Path()
	if err = cmp.Or(err, c.Account.Take(c.Context(), shortPage)); err != nil {
		return api.Reply{}, err
	}
	reply, size := protocol.AliasesReply{Aliases: []protocol.Alias{}}, 0
	err = n.State.ReadAs(c.By, func(v fsm.View, _ *fsm.State) error {
		return v.Aliases(path, c.Query.Get(protocol.QueryCursor), func(name, key string) bool {
			reply.Aliases = append(reply.Aliases, protocol.Alias{Name: name, Key: key})
			size += len(name) + len(key)
			return size < pageBytes && len(reply.Aliases) < protocol.DefaultListLimit
		})
	})
	return api.OK(reply), err
}
