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

// space is the usage and the quota of a directory.
type space struct {
	Path string `json:"path"` // as requested, with symbolic links unresolved

	// Trashed is the bytes that were moved from here to the trash. Usage.Trash has them only where there is a quota.
	Trashed int64 `json:"trashed"`

	*client.Usage // nil if the viewer has grants only further down

	SnapshotBytes int64 `json:"snapshot_bytes"`      // that only snapshots hold
	MayLimit      bool  `json:"may_limit,omitempty"` // the viewer may set its quota
}

// together returns the total bytes, by which rows are sorted. It returns -1 for an unknown usage, which sorts
// last.
func (s space) together() int64 {
	if s.Usage == nil {
		return -1
	}
	return s.Bytes + s.Trashed + s.SnapshotBytes
}

// measure fills in the usage of s.Path, as far as the viewer may see it.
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

// usagePage is a page of the subdirectories of a directory, the largest first.
type usagePage struct {
	page[space]
	Total     space `json:"total"`
	Grouped   bool  `json:"grouped,omitempty"`    // the directory has too many names to be sorted as a whole
	MoreTrash bool  `json:"more_trash,omitempty"` // the trash has too many items to be added up
}

// usage returns a usagePage. It reads and sorts a directory in batches of maxScannedNames names. Its cursor is
// therefore "ROW/NAME": "100/m" means from row 100 of the batch that follows the name m. Without a path it begins
// at /, and descends while the viewer may not see the usage and there is only one subdirectory.
func usage(c *request) (any, error) {
	row, after, _ := strings.Cut(cmp.Or(c.query.Get("after"), "0"), "/")
	first, err := strconv.ParseUint(row, 10, 16) // 16 bits suffice for the rows of a batch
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
	all, more, err := c.directoriesIn(response.Total.Path, after) // more: the cursor of the next batch, or ""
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
	owns := checks.owns(response.Total.Path) // a quota needs the grant own above its directory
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

// addTrash fills in the trashed bytes of the rows and of the total. It adds up the trash items that the viewer may
// see, by their original paths. The cluster keeps a sum of its own, which includes the items of other keys, but
// only for the root and for directories with a quota. The larger sum is used.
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

// directoriesIn measures the subdirectories among the next maxScannedNames names of dir. If the directory has more
// names, more is the last name that was scanned.
func (c *request) directoriesIn(dir, after string) (_ []space, more string, _ error) {
	found, seen, last := []space{}, 0, ""
	for e, err := range c.client.Walk(c.ctx, dir, client.WalkOptions{Shallow: true, After: after, GrantedOnly: true}) {
		if err != nil {
			return nil, "", err
		}
		if seen == maxScannedNames {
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

// withFullQuotaError wraps an upload so that a quota error states the space that the whole file needs. The cluster
// refuses an upload at the first chunk that does not fit, and does not know of the later chunks.
func withFullQuotaError(upload func(*request) (any, error)) func(*request) (any, error) {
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
