package offsite

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/offsite/archive"
)

// VerifyOptions are for Verify.
type VerifyOptions struct {
	Point    string       // the beginning of an ID; "" for all points
	ReadData bool         // also read and hash the packs
	Found    func(Damage) // is called by one goroutine
	Warn     func(message string)
	Progress *Progress
}

// Damage is a damaged object, or a file that depends on one.
type Damage struct {
	Object  string `json:"object"`
	Problem string `json:"problem,omitempty"` // of an object
	Path    string `json:"path,omitempty"`    // of a file
	Point   string `json:"point,omitempty"`   // the newest that has the file in this state
}

// Verified counts what was checked.
type Verified struct {
	Points  int   `json:"points"`
	Pages   int   `json:"pages"`
	Packs   int   `json:"packs"`
	Damaged int   `json:"damaged"` // objects
	Files   int64 `json:"damaged_files"`
	Cold    int   `json:"cold_packs,omitempty"`   // by the listing
	Unread  int   `json:"unread_packs,omitempty"` // that ReadData could not check, since they are not thawed
}

// usedPack is what the pages say of a pack.
type usedPack struct {
	size  int64                 // -1 if the blobs disagree about it
	blobs map[frameKey]struct{} // filled only with ReadData
	// needed says that the newest point refers to the pack, or that the content of some file lies in it. Any other
	// pack has only overwritten bytes (Entry.Unused) of earlier points. Its loss is no damage: those points restore
	// without it, and a later run has sent the bytes again if files still had the chunks.
	needed bool
}

// frameKey is what is needed to check one blob of a pack.
type frameKey struct {
	sum                   archive.Hash
	bytes, offset, length int32
}

type verifier struct {
	VerifyOptions
	Verified
	archive *archive.Archive
	points  []*archive.Point // the newest first
	pages   archive.Listing
	used    map[archive.Hash]*usedPack // by the name of the pack
	bad     map[archive.Hash]bool      // true for the packs that are missing or damaged
}

// Verify checks the points, their pages, and the presence and size of their packs. With ReadData it also reads and
// hashes the packs, and leaves a note of the damaged ones for the next run. It reports damage to options.Found, and
// returns no error for it.
func Verify(ctx context.Context, a *archive.Archive, options VerifyOptions) (Verified, error) {
	v := &verifier{
		VerifyOptions: options, archive: a,
		used: make(map[archive.Hash]*usedPack), bad: make(map[archive.Hash]bool),
	}
	steps := []func(context.Context) error{v.checkPoints, v.checkPages, v.checkPacks, v.checkRest, v.nameFiles}
	for _, step := range steps {
		if err := step(ctx); err != nil {
			return v.Verified, err
		}
	}
	return v.Verified, nil
}

func (v *verifier) report(dir, name, problem string) {
	v.Damaged++
	v.Found(Damage{Object: dir + "/" + name, Problem: problem})
}

// checkPoints reads the chosen points into v.points, and reports those that cannot be read.
func (v *verifier) checkPoints(ctx context.Context) error {
	objects, err := choosePoints(ctx, v.archive, v.Point)
	if err != nil {
		return err
	}
	slices.Reverse(objects)
	var bad []Listed
	for p, err := range readPoints(ctx, v.archive, objects) {
		if err != nil {
			return err
		}
		v.Points++
		if p.Damage != nil {
			bad = append(bad, p)
		} else {
			v.points = append(v.points, p.Point)
		}
	}
	if len(v.points) > 0 && v.points[0].Omitted > 0 {
		v.Warn(fmt.Sprintf("point %s lacks %d items that its run could not read", v.points[0].ID, v.points[0].Omitted))
	}
	for _, p := range bad {
		if len(v.points) == 0 && errors.Is(p.Damage, archive.ErrKey) {
			return p.Damage // the key fits no point, so the user has given the wrong one
		}
		v.report(p.Dir, p.Name, p.Damage.Error())
	}
	return nil
}

// eachPage visits each page once, with the newest point that has it.
func (v *verifier) eachPage(ctx context.Context, visit func(*archive.Point, *archive.Page)) error {
	seen := make(map[archive.PageRef]bool)
	for _, p := range v.points {
		for page, err := range v.archive.ReadPages(ctx, v.pages, unseen(p.Pages, seen)) {
			if err != nil {
				return err
			}
			v.Progress.Items.Add(1)
			visit(p, page)
		}
	}
	return nil
}

// checkPages reports damaged and overlapping pages, and collects in v.used what they say of the packs.
func (v *verifier) checkPages(ctx context.Context) (err error) {
	if v.pages, err = v.archive.List(ctx, archive.Pages); err != nil {
		return err
	}
	lastPaths := make(map[archive.Hash]string) // the last path of each page, to find pages that overlap
	err = v.eachPage(ctx, func(p *archive.Point, page *archive.Page) {
		v.Pages++
		if page.Damage != nil {
			v.report(archive.Pages, page.Name.String(), lostPage(p, page).Error())
			return
		}
		lastPaths[page.Name] = page.Entries[len(page.Entries)-1].Path
		inNewest := p == v.points[0]
		for i := range page.Entries {
			for b := range page.Entries[i].Blobs {
				v.recordBlob(b, inNewest)
			}
			for _, r := range page.Entries[i].Content {
				v.used[r.Pack].needed = true
			}
		}
	})
	for _, p := range v.points {
		for i := 1; i < len(p.Pages); i++ {
			if lastPaths[p.Pages[i-1].Name] >= p.Pages[i].First {
				v.report(archive.Points, p.ID, overlap(p).Error())
				break
			}
		}
	}
	return err
}

func overlap(p *archive.Point) error {
	return dfs.Errorf(dfs.Corrupt, "%s/%s is damaged: its pages overlap", archive.Points, p.ID)
}

// lostPage returns the error for a damaged page, which names the range of paths that the page has listed.
func lostPage(p *archive.Point, page *archive.Page) error {
	from, to := "from the first", "to the last"
	if page.First != "" {
		from = fmt.Sprintf("from %.200q", page.First)
	}
	if i := slices.Index(p.Pages, page.PageRef); i+1 < len(p.Pages) {
		to = fmt.Sprintf("to before %.200q", p.Pages[i+1].First)
	}
	return dfs.Errorf(dfs.Corrupt, "%w; it lists the files of point %s %s %s", page.Damage, p.ID, from, to)
}

// recordBlob adds a blob to v.used. inNewest says that the newest point refers to it; that point is visited first.
func (v *verifier) recordBlob(b *archive.Blob, inNewest bool) {
	pack := v.used[b.Pack]
	if pack == nil {
		pack = &usedPack{size: b.PackSize, blobs: make(map[frameKey]struct{}), needed: inNewest}
		v.used[b.Pack] = pack
	}
	if pack.size != b.PackSize {
		pack.size = -1 // two blobs disagree, so the pack is reported as having the wrong size
	}
	if v.ReadData {
		pack.blobs[frameKey{b.SHA256, int32(b.Bytes), int32(b.Offset), int32(b.Length)}] = struct{}{}
	}
}

// checkPacks checks that each used pack is listed with the right size. With ReadData it then reads those packs,
// and updates the notes of damage. Without ReadData it trusts the existing notes.
func (v *verifier) checkPacks(ctx context.Context) error {
	listing, err := v.archive.List(ctx, archive.Packs)
	if err != nil {
		return err
	}
	var noted map[archive.Hash]bool // the packs that an earlier read has found damaged
	if !v.ReadData {
		if noted, err = readNotes(ctx, v.archive, v.Warn); err != nil {
			return err
		}
	}
	var toRead []archive.Hash
	var cold coldObjects
	names := slices.SortedFunc(maps.Keys(v.used), func(a, b archive.Hash) int { return bytes.Compare(a[:], b[:]) })
	for _, name := range names {
		o, exists := listing[name.String()]
		v.Packs++
		cold.add(o)
		v.bad[name] = !exists || o.Size != v.used[name].size || noted[name]
		switch {
		case !v.bad[name]:
			toRead = append(toRead, name)
		case exists && noted[name]:
			v.report(o.Dir, o.Name, o.Path()+" is damaged, as an earlier read has found; --read-data checks it again")
		case exists:
			v.report(o.Dir, o.Name, o.Path()+" is damaged: it has the wrong size")
		case !v.used[name].needed:
			v.Warn(archive.Packs + "/" + name.String() + " is missing, as after a prune by 0.10.0 or earlier; it had only overwritten bytes of earlier points, which restore without it")
		default:
			v.report(archive.Packs, name.String(), archive.Packs+"/"+name.String()+" is missing")
		}
	}
	v.Cold = cold.count
	if v.Cold > 0 {
		v.Warn(cold.String())
	}
	if !v.ReadData {
		return nil
	}
	return v.readPacks(ctx, listing, toRead)
}

// readPacks reads and hashes packs, reports those that are damaged, and updates the notes of damage.
func (v *verifier) readPacks(ctx context.Context, listing archive.Listing, names []archive.Hash) error {
	const packsReadAtOnce = 3
	type readResult struct {
		pack    archive.Hash
		problem error // of this pack alone: it is damaged, cold, or has another key
	}
	read := func(name archive.Hash) (readResult, error) {
		err := v.readPack(ctx, listing[name.String()], name)
		if isDamageOrWrongKey(err) || errors.Is(err, archive.ErrCold) {
			return readResult{pack: name, problem: err}, nil
		}
		return readResult{pack: name}, err
	}
	var damaged []archive.Hash
	intact := make(map[archive.Hash]bool)
	for result, err := range archive.Ahead(packsReadAtOnce, names, read) {
		switch {
		case err != nil:
			return err
		case result.problem == nil:
			intact[result.pack] = true
		case errors.Is(result.problem, archive.ErrCold):
			v.Unread++
			if v.Unread == 1 { // one warning is enough
				v.Warn(result.problem.Error())
			}
		default:
			v.bad[result.pack] = true
			damaged = append(damaged, result.pack)
			v.report(archive.Packs, result.pack.String(), result.problem.Error())
		}
	}
	if err := recordDamage(ctx, v.archive, damaged, intact); err != nil {
		v.Warn("later runs will not know what was found, since the notes of damage cannot be changed: " + err.Error())
	}
	return nil
}

func (v *verifier) readPack(ctx context.Context, o archive.Object, name archive.Hash) error {
	var blobs []archive.Blob
	for f := range v.used[name].blobs {
		blobs = append(blobs, archive.Blob{Pack: name, SHA256: f.sum, Bytes: int64(f.bytes), Offset: int64(f.offset), Length: int64(f.length)})
	}
	defer v.Progress.Items.Add(1)
	defer v.Progress.Bytes.Add(o.Size)
	return v.archive.Check(ctx, o, blobs)
}

// checkRest hashes the checkpoints and the notes, but only when all points are verified with ReadData.
func (v *verifier) checkRest(ctx context.Context) error {
	if !v.ReadData || v.Point != "" {
		return nil
	}
	for _, dir := range []string{archive.Checkpoints, archive.Notes} {
		listing, err := v.archive.List(ctx, dir)
		if err != nil {
			return err
		}
		for _, o := range listing.Sorted() {
			err := v.archive.Check(ctx, o, nil)
			if archive.IsDamage(err) {
				v.report(dir, o.Name, err.Error()+"; no file depends on it")
			} else if err != nil && !errors.Is(err, archive.ErrKey) { // an object with another key has passed the hash
				return err
			}
		}
	}
	return nil
}

// nameFiles reports the files whose content lies in a bad pack.
func (v *verifier) nameFiles(ctx context.Context) error {
	if v.Damaged == 0 {
		return nil
	}
	named := make(map[Damage]bool)
	return v.eachPage(ctx, func(p *archive.Point, page *archive.Page) {
		for i := range page.Entries {
			e := &page.Entries[i]
			at := slices.IndexFunc(e.Content, func(r archive.Range) bool { return v.bad[r.Pack] })
			if at < 0 {
				continue
			}
			d := Damage{Object: archive.Packs + "/" + e.Content[at].Pack.String(), Path: e.Label()}
			if named[d] {
				continue
			}
			named[d] = true // without Point, so that older points do not report the file again
			d.Point = p.ID
			v.Files++
			v.Found(d)
		}
	})
}
