package dashboard

import (
	"cmp"
	"path"
	"slices"
	"strconv"
	"strings"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// space is what a directory takes and may take.
type space struct {
	Path string `json:"path"` // not where links have led

	// Trashed is the bytes that were moved from here to the trash. Usage.Trash has them only where there is a quota.
	Trashed int64 `json:"trashed"`

	*client.Usage // nil for a directory that only leads to the viewer's grants

	SnapshotBytes int64 `json:"snapshot_bytes"` // that only snapshots hold
	MayLimit      bool  `json:"may_limit,omitempty"`
}

// together sorts the directories whose usage is not known last.
func (s space) together() int64 {
	if s.Usage == nil {
		return -1
	}
	return s.Bytes + s.Trashed + s.SnapshotBytes
}

func (c *request) measure(s *space) error {
	used, err := c.client.Usage(c.ctx, s.Path)
	if err == nil {
		s.Usage, s.Trashed = &used, used.Trash.Bytes
		if !slices.Contains(strings.Split(s.Path, "/"), dfs.SnapshotDir) {
			s.SnapshotBytes, _, err = c.client.SnapshotBytes(c.ctx, s.Path)
		}
	}
	if refused(err) || s.Usage != nil && dfs.Hidden(err) { // what is public does not include snapshots
		return nil
	}
	return err
}

// usagePage is a page of the directories in one, the largest first.
type usagePage struct {
	page[space]
	Total     space `json:"total"`
	Grouped   bool  `json:"grouped,omitempty"`    // the directory has too many names to be sorted as a whole
	MoreTrash bool  `json:"more_trash,omitempty"` // the trash has too many items to be added up
}

// usage sorts usageNames names at a time. So its cursor is "ROW/NAME": the first row to return, of
// the names after NAME. Without a path it begins at the top, or where the viewer's only grant leads.
func usage(c *request) (any, error) {
	row, after, _ := strings.Cut(cmp.Or(c.query.Get("after"), "0"), "/")
	first, err := strconv.ParseUint(row, 10, 16)
	if err != nil {
		return nil, dfs.Errorf(dfs.Invalid, "%.40q is not the cursor of a page", row)
	}
	response := usagePage{Total: space{Path: cmp.Or(c.path(), "/")}}
	if err := c.measure(&response.Total); err != nil {
		return nil, err
	}
	for c.path() == "" && response.Total.Usage == nil {
		below, _, err := c.directoriesIn(response.Total.Path, "")
		if err != nil {
			return nil, err
		}
		if len(below) != 1 {
			break
		}
		response.Total = below[0]
	}
	all, more, err := c.directoriesIn(response.Total.Path, after)
	if err != nil {
		return nil, err
	}
	if err := c.addTrash(&response, all); err != nil {
		return nil, err
	}
	slices.SortStableFunc(all, func(a, b space) int { return cmp.Compare(b.together(), a.together()) })
	start := min(int(first), len(all))
	end := min(start+pageSize, len(all))
	response.Rows, response.Seen, response.Grouped = all[start:end], len(all), after != "" || more != ""
	checks := c.checks()
	response.Total.MayLimit = checks.pass(checks.Limit(response.Total.Path))
	owns := checks.owns(response.Total.Path)
	for i := range response.Rows {
		response.Rows[i].MayLimit = owns
	}
	if end < len(all) {
		response.Next = strconv.Itoa(end) + "/" + after
	} else if more != "" {
		response.Next = "0/" + more
	}
	return response, checks.failure()
}

// addTrash adds up the items that the viewer may see, by their original paths. The cluster keeps such
// a sum only for the root and for directories with a quota; it also has the items of other keys.
func (c *request) addTrash(response *usagePage, rows []space) error {
	top := path.Join("/", response.Total.Path)
	byName, items := make(map[string]int64), 0
	for item, err := range c.client.Trash(c.ctx, top, true) {
		if refused(err) {
			break
		}
		if err != nil {
			return err
		}
		if items++; items > searchNames {
			response.MoreTrash = true
			break
		}
		name, _, _ := strings.Cut(strings.TrimPrefix(strings.TrimPrefix(item.Path, top), "/"), "/")
		byName[name] += item.Bytes
	}
	for i, row := range rows {
		name := path.Base(row.Path)
		rows[i].Trashed = max(row.Trashed, byName[name])
		byName[name] = rows[i].Trashed
	}
	var sum int64
	for _, bytes := range byName {
		sum += bytes
	}
	response.Total.Trashed = max(response.Total.Trashed, sum)
	return nil
}

// directoriesIn measures those among usageNames names. If there are more, it returns the last name, too.
func (c *request) directoriesIn(dir, after string) (_ []space, more string, _ error) {
	found, seen, last := []space{}, 0, ""
	for e, err := range c.client.Walk(c.ctx, dir, client.WalkOptions{Shallow: true, After: after, GrantedOnly: true}) {
		if err != nil {
			return nil, "", err
		}
		if seen == usageNames {
			more = last
			break
		}
		if e.IsDir() {
			found = append(found, space{Path: path.Join(dir, e.Name)})
		}
		seen, last = seen+1, e.Name
	}
	return found, more, eachRow(found, c.measure)
}

func setQuota(c *request) (any, error) {
	bytes, badBytes := c.number("bytes")
	raw, badRaw := c.number("raw_bytes")
	files, badFiles := c.number("files")
	if err := cmp.Or(badBytes, badRaw, badFiles); err != nil {
		return nil, err
	}
	return nil, c.client.SetQuota(c.ctx, c.path(), client.Quota{Bytes: bytes, Raw: raw, Files: files})
}

// withWholeNeed has the rejection of an upload by a quota count all of the file. The cluster refuses it at
// the first chunk that does not fit, and knows of no later ones.
func withWholeNeed(upload func(*request) (any, error)) func(*request) (any, error) {
	return func(c *request) (any, error) {
		result, err := upload(c)
		if part := dfs.QuotaExcessOf(err); part != nil && c.r.ContentLength > 0 {
			size := client.Amount{Bytes: c.r.ContentLength, Files: 1}
			whole := dfs.QuotaExcessOf(c.client.Preflight(c.ctx).Put(path.Join(c.path(), c.query.Get("key")), size, true))
			if whole != nil && whole.Dir == part.Dir && whole.Unit == part.Unit && whole.Needed > part.Needed {
				err = whole.Errorf(dfs.ReasonOf(err), "the quota of %s is %d %s, and this needs %d", whole.Dir, whole.Limit, whole.Unit, whole.Needed)
			}
		}
		return result, err
	}
}
