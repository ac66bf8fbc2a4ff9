package archive

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

const (
	// Format is the newest format of a point. Only a point with noncurrent versions needs it. Any other point is
	// written in format 1, which release 0.6.0 can read, since readers ignore the fields that they do not know.
	Format = 2

	idTime  = "20060102T150405.000Z"
	noPoint = "first" // begins the names of the checkpoints of an archive without points
)

// Origin says what a point is a copy of.
type Origin struct {
	Cluster    string    `json:"cluster"`
	Generation uint64    `json:"generation"`
	Dir        string    `json:"dir"`
	Time       time.Time `json:"time"` // of the snapshot
}

// Point is a restore point. It depends on its pages and their packs, and on no other point.
type Point struct {
	ID     string `json:"-"` // the name of its object
	Format int    `json:"format"`
	Origin
	Previous    string    `json:"previous,omitempty"` // the newest point when this one was begun
	Files       int64     `json:"files"`              // and symbolic links
	Bytes       int64     `json:"bytes"`
	LockedUntil time.Time `json:"locked_until,omitzero"` // of the point, its pages and its packs
	Pages       []PageRef `json:"pages"`

	// Cold is a warning about the point's pages and packs in cold storage, or "" if there are none. It is not
	// stored, so only the point that a run returns has it.
	Cold string `json:"-"`

	Scope
	Versions  int64      `json:"versions,omitempty"`  // noncurrent ones, and delete markers
	Omitted   int64      `json:"omitted,omitempty"`   // items that the run could not read
	Omissions []Omission `json:"omissions,omitempty"` // the first of these items, by name
}

// Scope says what a point was meant to hold besides files.
type Scope struct {
	Buckets  bool                `json:"buckets,omitempty"`   // their settings and versions, and snapshot schedules
	InBucket bool                `json:"in_bucket,omitempty"` // the directory is only a part of a versioned bucket
	Excluded []string            `json:"excluded,omitempty"`  // patterns
	Access   *dfs.ArchivedAccess `json:"access,omitempty"`    // only in an encrypted archive
	Config   map[string]string   `json:"config,omitempty"`    // the settings of the cluster that are not at their default

	RequiresEncryption bool `json:"requires_encryption,omitempty"` // the cluster refused directories that were not encrypted
}

// LeftOut names the kinds of things that are outside the scope.
func (s *Scope) LeftOut() []string {
	all := []string{"trash, snapshots and unfinished uploads"}
	if !s.Buckets {
		all = append(all, "bucket settings, versions, locks and schedules")
	}
	if s.InBucket {
		all = append(all, "the settings, versions and locks of the bucket above the directory")
	}
	if s.Access == nil {
		all = append(all, "keys, S3 credentials and webhooks, which need a run with --with-keys")
	}
	if len(s.Excluded) > 0 {
		all = append(all, fmt.Sprintf("what matches %.200q", s.Excluded))
	}
	return all
}

// Omission is an item that a run could not read.
type Omission struct {
	Path   string `json:"path"`
	Reason string `json:"reason"`
}

// TimeOf returns the time in the ID of a point; the zero time for anything else.
func TimeOf(id string) time.Time {
	at, _ := time.Parse(idTime, id[:min(len(id), len(idTime))])
	return at
}

// PutPoint stores a point, and sets its Format and its ID. The ID sorts after Previous whatever the clocks say.
func (a *Archive) PutPoint(ctx context.Context, p *Point) error {
	at := p.Time.UTC().Truncate(time.Millisecond)
	if before := TimeOf(p.Previous); p.Previous != "" && !at.After(before) {
		at = before.Add(time.Millisecond)
	}
	// A year beyond 9999 would make the name longer, and break the order of the names.
	prefix := at.Format(idTime)
	if len(prefix) != len(idTime) || prefix <= p.Previous {
		return dfs.Errorf(dfs.Conflict, "no name sorts after that of point %s; begin an archive in another place", p.Previous)
	}
	if p.Access != nil && a.Key == nil {
		return dfs.Errorf(dfs.Invalid, "keys go only into an encrypted archive")
	}
	p.Format = 1
	if p.Versions > 0 {
		p.Format = Format
	}
	o, err := a.putJSON(ctx, Points, prefix, p)
	p.ID = o.Name
	return err
}

// ReadPoint reads an object of Points.
func (a *Archive) ReadPoint(ctx context.Context, o Object) (*Point, error) {
	text, err := a.readDocument(ctx, o)
	if err != nil {
		return nil, err
	}
	p := &Point{ID: o.Name}
	err = json.Unmarshal(text, p)
	switch {
	case p.Format > Format: // before err, because a newer format may fail to parse without being damaged
		return nil, dfs.Errorf(dfs.Invalid, "%s has format %d, and version %s reads up to %d; use a newer version", o.Path(), p.Format, dfs.Version, Format)
	case err != nil:
		return nil, damaged(o, "%.200s", err)
	case p.Format < 1 || len(p.Pages) == 0 || p.Pages[0].First != "":
		return nil, damaged(o, "it lacks its format or its top directory")
	}
	for i := 1; i < len(p.Pages); i++ {
		if p.Pages[i].First <= p.Pages[i-1].First {
			return nil, damaged(o, "its pages are out of order")
		}
	}
	return p, nil
}

// Checkpoint lists blobs that an unfinished run has stored.
type Checkpoint struct {
	Cluster string `json:"cluster"`
	Blobs   []Blob `json:"blobs"`
}

// PutCheckpoint stores a checkpoint. previous is the ID of the newest point when the run began, or "" if the
// archive had none.
func (a *Archive) PutCheckpoint(ctx context.Context, previous string, c *Checkpoint) error {
	_, err := a.putJSON(ctx, Checkpoints, cmp.Or(previous, noPoint), c)
	return err
}

// Follows tells whether a checkpoint was written by a run that began when previous was the newest point ("" for
// none). A checkpoint is of no use once there is a newer point.
func Follows(checkpoint Object, previous string) bool {
	return strings.HasPrefix(checkpoint.Name, cmp.Or(previous, noPoint)+"-")
}

// ReadCheckpoint reads an object of Checkpoints.
func (a *Archive) ReadCheckpoint(ctx context.Context, o Object) (c Checkpoint, err error) {
	if err := a.readJSON(ctx, o, &c); err != nil {
		return c, err
	}
	if slices.ContainsFunc(c.Blobs, func(b Blob) bool { return !b.valid() }) {
		return Checkpoint{}, damaged(o, "a blob is not possible")
	}
	return c, nil
}

// Note names damaged packs, which no later run relies on.
type Note struct {
	Packs []Hash `json:"packs"`
}

// PutNote stores a note.
func (a *Archive) PutNote(ctx context.Context, n Note) error {
	_, err := a.putJSON(ctx, Notes, "", n)
	return err
}

// ReadNote reads an object of Notes.
func (a *Archive) ReadNote(ctx context.Context, o Object) (n Note, err error) {
	err = a.readJSON(ctx, o, &n)
	return n, err
}

func (a *Archive) putJSON(ctx context.Context, dir, prefix string, v any) (Object, error) {
	text, err := json.Marshal(v)
	if err != nil {
		return Object{}, err
	}
	o, _, err := a.putDocument(ctx, dir, prefix, append(text, '\n'))
	return o, err
}

func (a *Archive) readJSON(ctx context.Context, o Object, v any) error {
	text, err := a.readDocument(ctx, o)
	if err != nil {
		return err
	}
	if err := json.Unmarshal(text, v); err != nil {
		return damaged(o, "%.200s", err)
	}
	return nil
}
