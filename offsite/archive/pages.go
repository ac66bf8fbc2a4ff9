package archive

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"iter"

	"golang.org/x/sync/errgroup"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

const (
	// pageEntries is the mean number of entries in a page. At a million files, it keeps a point below 64 KiB.
	pageEntries = 1024
	pageBytes   = 1 << 20 // a page also ends when its text reaches this size
	pagesAtOnce = 8       // reads or uploads
)

// PageRef is a page of a point.
type PageRef struct {
	Name  Hash   `json:"name"`
	First string `json:"first"` // the path of its first entry
}

// Page is the result of reading a page: its entries, or its damage.
type Page struct {
	PageRef
	Entries []Entry
	Sum     Hash  // of its text, which tells whether a new page equals it
	Damage  error // nil when it has entries
}

// ReadPages yields the pages of refs in order, and reads ahead. listing is that of the directory Pages. A damaged
// page is yielded with its Damage set and no error. An error is the last thing it yields.
func (a *Archive) ReadPages(ctx context.Context, listing Listing, refs []PageRef) iter.Seq2[*Page, error] {
	return Ahead(pagesAtOnce, refs, func(ref PageRef) (*Page, error) {
		page := &Page{PageRef: ref}
		err := a.readPage(ctx, listing, page)
		if IsDamage(err) {
			page.Damage = err
			return page, nil
		}
		return page, err
	})
}

func (a *Archive) readPage(ctx context.Context, listing Listing, page *Page) error {
	o, ok := listing[page.Name.String()]
	if !ok {
		return missing(Pages, page.Name.String())
	}
	text, err := a.readDocument(ctx, o)
	if err != nil {
		return err
	}
	entries, err := parsePage(text)
	if err != nil {
		return damaged(o, "%w", err)
	}
	if entries[0].Path != page.First {
		return damaged(o, "it begins with %.200q, and not with %.200q", entries[0].Path, page.First)
	}
	page.Entries = entries
	page.Sum = sha256.Sum256(text)
	return nil
}

// parsePage decodes and checks the entries of a page, one per line. A page without entries is an error.
func parsePage(text []byte) (entries []Entry, _ error) {
	for line := range bytes.Lines(text) {
		var e Entry
		if err := json.Unmarshal(line, &e); err != nil {
			return nil, fmt.Errorf("line %d: %.200s", len(entries)+1, err)
		}
		if err := e.check(); err != nil {
			return nil, fmt.Errorf("%.200q: %w", e.Path, err)
		}
		if len(entries) > 0 && e.Path <= entries[len(entries)-1].Path {
			return nil, fmt.Errorf("%.200q is out of order", e.Path)
		}
		entries = append(entries, e)
	}
	if len(entries) == 0 {
		return nil, fmt.Errorf("it is empty")
	}
	return entries, nil
}

// PageWriter cuts entries into pages. A page ends after an entry whose path has a hash divisible by pageEntries.
// So adding or removing a file leaves the other pages unchanged, and they need not be stored again.
type PageWriter struct {
	archive *Archive
	known   map[Hash]Hash // names of stored pages, by Page.Sum
	ctx     context.Context
	uploads *errgroup.Group

	refs     []*PageRef // pointers, because the upload of a page fills in its name later
	text     []byte     // of the last page, while it is open
	lastPath string     // of the entry that was added last
}

// NewPageWriter returns a writer that reuses the known pages instead of storing them again. known maps Page.Sum
// to the page's name. The caller must call Close.
func (a *Archive) NewPageWriter(ctx context.Context, known map[Hash]Hash) *PageWriter {
	w := &PageWriter{archive: a, known: known}
	w.uploads, w.ctx = errgroup.WithContext(ctx)
	w.uploads.SetLimit(pagesAtOnce)
	return w
}

// Add appends an entry. Entries must come in the order of their paths, the top directory first. Add rejects an
// entry that a reader would reject.
func (w *PageWriter) Add(e *Entry) error {
	line, err := json.Marshal(e)
	if err == nil {
		err = e.check()
	}
	if err == nil && !w.mayFollow(e.Path) {
		err = fmt.Errorf("it is out of order")
	}
	if err != nil {
		return dfs.Errorf(dfs.Internal, "%.200q cannot be archived: %w", e.Path, err)
	}
	if len(w.text) == 0 {
		w.refs = append(w.refs, &PageRef{First: e.Path})
	}
	w.text = append(w.text, line...)
	w.text = append(w.text, '\n')
	w.lastPath = e.Path
	pathSum := sha256.Sum256([]byte(e.Path))
	isBoundary := binary.BigEndian.Uint32(pathSum[:])%pageEntries == 0
	if isBoundary || len(w.text) >= pageBytes {
		w.flush()
	}
	return context.Cause(w.ctx) // nil unless an upload has failed or the caller's context has ended
}

// mayFollow tells whether an entry with this path may be added next.
func (w *PageWriter) mayFollow(path string) bool {
	if len(w.refs) == 0 {
		return path == "" // the top directory comes first
	}
	return path > w.lastPath
}

// flush ends the open page, and begins to store it unless the archive has the same text already.
func (w *PageWriter) flush() {
	ref, text := w.refs[len(w.refs)-1], w.text
	w.text = nil
	if name, ok := w.known[sha256.Sum256(text)]; ok {
		ref.Name = name
		return
	}
	w.uploads.Go(func() (err error) {
		_, ref.Name, err = w.archive.putDocument(w.ctx, Pages, "", text)
		return err
	})
}

// Close stores the last page, waits for all uploads, and returns the pages. If the caller passes an error as
// failure, Close only waits for the uploads under way, and returns that error.
func (w *PageWriter) Close(failure error) ([]PageRef, error) {
	if failure == nil && len(w.text) > 0 {
		w.flush()
	}
	uploadErr := w.uploads.Wait()
	if failure != nil {
		return nil, failure
	}
	if uploadErr != nil {
		return nil, uploadErr
	}
	refs := make([]PageRef, len(w.refs))
	for i, ref := range w.refs {
		refs[i] = *ref
	}
	return refs, nil
}
