package namespace

import (
	"cmp"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/iam"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/namenode/internal/api"
)

// These handlers serve off-site copies: they export a snapshot with its S3 versions and bucket settings, restore
// those, and record how a run of the copy has ended.

// export returns a page of the entries of a snapshot. If the query names a bucket (QueryVersionsOf), it instead returns
// a page of that bucket's versions and delete markers that the snapshot does not contain.
func (n *Namespace) export(c *api.Request) (api.Reply, error) {
	path, err := c.Path()
	before, badVersion := dfs.ParseVersionID(c.Query.Get(protocol.QueryVersion))
	if err := cmp.Or(err, badVersion); err != nil {
		return api.Reply{}, err
	}
	if err := c.Account.Take(c.Context(), 3*objectPage); err != nil { // the entries, and their JSON
		return api.Reply{}, err
	}
	page, size := protocol.ExportPage{Entries: []protocol.Exported{}}, int64(0)
	take := func(e fsm.Exported) bool {
		if len(page.Entries) == protocol.DefaultListLimit || size >= objectPage {
			page.Cursor = e.Name
			return false
		}
		shown, bytes := exportedOf(c, &e)
		page.Entries = append(page.Entries, shown)
		size += bytes
		return true
	}
	cursor := c.Query.Get(protocol.QueryCursor)
	err = n.State.ReadAs(c.By, func(v fsm.View, _ *fsm.State) error {
		if c.Query.Get(protocol.QueryVersionsOf) == "" {
			return v.Export(path, cursor, take)
		}
		bucket, err := c.ParsePath(c.Query.Get(protocol.QueryVersionsOf))
		if err != nil {
			return err
		}
		next, err := v.ExportVersions(path, bucket, fsm.ObjectCursor{Key: cursor, Before: before}, protocol.MaxListLimit, take)
		if next != nil {
			page.Cursor, page.Version = next.Key, next.Before
		}
		return err
	})
	return api.OK(page), err
}

// exportedOf converts an entry for the response, and returns about how many bytes it takes.
func exportedOf(c *api.Request, e *fsm.Exported) (protocol.Exported, int64) {
	shown := protocol.Exported{Entry: entryOf(e.Entry), Key: e.Key, Object: e.Object, Bucket: e.Bucket, Schedule: e.Schedule, Modified: e.Modified}
	if e.Unlisted != nil {
		shown.Unlisted = e.Unlisted.Error()
	}
	if e.Withheld != nil {
		shown.Withheld = e.Withheld.Error()
	}
	size := len(shown.Unlisted) + len(shown.Withheld) + len(e.Path)
	if e.Key != nil {
		size += len(*e.Key)
	}
	if e.Bucket != nil {
		shown.Path = c.Shown(e.Path)
		for _, setting := range e.Bucket.Settings {
			size += len(setting.Value)
		}
	}
	return shown, int64(size) + entrySize(0, e.Name, e.Attributes)
}

func (n *Namespace) restoreVersionCommand(p *parser, r *protocol.RestoreVersionRequest) fsm.Command {
	p.err = cmp.Or(dfs.CheckKey(r.Key), r.Version.Check(), n.checkRetention(r.Version.Lock.Retention))
	command := &fsm.RestoreVersion{Bucket: p.path(r.Path), Key: r.Key, Version: r.Version, ACL: p.text("the ACL", r.ACL, iam.MaxSetting), Replace: r.Replace}
	if r.Staged != "" { // a delete marker has no staged file
		command.Staged = p.path(r.Staged)
	}
	return command
}

func (n *Namespace) restoreSettingsCommand(p *parser, r *protocol.RestoreSettingsRequest) fsm.Command {
	retention := r.Bucket.Config.Default.From(n.ClusterTime().UnixMilli()) // of an object that is stored now
	p.err = cmp.Or(r.Bucket.Config.Check(), n.checkRetention(retention))
	p.names("a name", []string{r.Bucket.Name, r.Bucket.Owner})
	for _, setting := range r.Bucket.Settings {
		p.text("the name of a setting", setting.Name, dfs.MaxNameLength)
		p.text("a setting", setting.Value, iam.MaxSetting)
	}
	return &fsm.RestoreSettings{Path: p.path(r.Path), ACL: p.text("the ACL", r.ACL, iam.MaxSetting), Modified: r.Modified, Bucket: r.Bucket, Replace: r.Replace}
}

func reportOutcomeCommand(p *parser, r *protocol.OutcomeRequest) fsm.Command {
	return &fsm.ReportOutcome{
		Path: p.path(r.Path), Target: p.text("the target", r.Target, dfs.MaxTargetLength),
		Problem: p.text("the problem", r.Problem, dfs.MaxProblemLength), Lease: r.Lease,
	}
}
