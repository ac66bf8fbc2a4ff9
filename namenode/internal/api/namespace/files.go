package namespace

import (
	"cmp"
	"encoding/json"
	"slices"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/internal/protocol/frame"
	"github.com/dfs-go/dfs-go/namenode/internal/api"
	"github.com/dfs-go/dfs-go/namenode/internal/leader"
)

func (n *Namespace) mkdir(c *api.Request) (api.Reply, error) {
	var request protocol.MkdirRequest
	if err := c.Decode(&request); err != nil {
		return api.Reply{}, err
	}
	path, err := c.ParsePath(request.Path)
	if err != nil {
		return api.Reply{}, err
	}
	command := &fsm.Mkdir{Path: path, Parents: request.Parents}
	if request.Attributes != "" || !request.If.IsZero() || request.Anchor != 0 { // a plain Mkdir has nil Conditions
		command.Conditions = &fsm.MkdirConditions{If: request.If, Attributes: request.Attributes}
	}
	if request.Anchor != 0 {
		command.Conditions.Anchor = &request.Anchor
	}
	if _, err := n.State.Propose(c.Context(), command, c.RequestInfo()); err != nil {
		return api.Reply{}, err
	}
	return api.Created(protocol.PathReply{Path: c.Shown(path.String())}), nil
}

func (n *Namespace) deleteFile(c *api.Request) (api.Reply, error) {
	path, err := c.Path()
	if err != nil {
		return api.Reply{}, err
	}
	recursive, err := c.Flag(protocol.QueryRecursive)
	if err != nil {
		return api.Reply{}, err
	}
	if _, err := n.State.Propose(c.Context(), &fsm.Delete{Path: path, Recursive: recursive}, c.RequestInfo()); err != nil {
		return api.Reply{}, err
	}
	return api.OK(protocol.PathReply{Path: c.Shown(path.String())}), nil
}

func (n *Namespace) rename(c *api.Request) (api.Reply, error) {
	var request protocol.MoveRequest
	if err := c.Decode(&request); err != nil {
		return api.Reply{}, err
	}
	from, err := c.ParsePath(request.From)
	if err != nil {
		return api.Reply{}, err
	}
	to, err := c.ParsePath(request.To)
	if err != nil {
		return api.Reply{}, err
	}
	var command fsm.Command
	switch {
	case request.Trash: // what is replaced goes to the trash
		command = &fsm.RenameWithTrash{From: from, To: to, Placing: request.Placing}
	case request.Replaces() || !request.If.IsZero():
		command = &fsm.Rename{From: from, To: to, Conditions: &request.Placing}
	default:
		command = &fsm.Rename{From: from, To: to}
	}
	if _, err := n.State.Propose(c.Context(), command, c.RequestInfo()); err != nil {
		return api.Reply{}, err
	}
	return api.OK(protocol.PathReply{Path: c.Shown(to.String())}), nil
}

func (n *Namespace) setReplication(c *api.Request) (api.Reply, error) {
	var request protocol.ReplicationRequest
	if err := c.Decode(&request); err != nil {
		return api.Reply{}, err
	}
	path, err := c.ParsePath(request.Path)
	if err != nil {
		return api.Reply{}, err
	}
	if err := dfs.CheckReplication(request.Replication); err != nil {
		return api.Reply{}, err
	}
	err = n.State.Confirmed(c.Context(), func() error { return n.enoughNodes(request.Replication) })
	if err != nil {
		return api.Reply{}, err
	}
	command := &fsm.SetReplication{Path: path, Replication: request.Replication}
	if _, err := n.State.Propose(c.Context(), command, c.RequestInfo()); err != nil {
		return api.Reply{}, err
	}
	if l := n.Leading(); l != nil {
		l.Repair.ReplicationChanged()
		l.Stripes.Changed()
	}
	return api.OK(protocol.ReplicationRequest{Path: c.Shown(path.String()), Replication: request.Replication}), nil
}

// enoughNodes rejects an explicitly requested replication that exceeds the number of registered DataNodes. Nodes that
// are down and need not come back do not count.
func (n *Namespace) enoughNodes(replication int) error {
	registered := 0
	for _, node := range leader.KnownNodes(n.State, n.Leading()) {
		if !leader.MissedByNobody(&node) {
			registered++
		}
	}
	if replication > registered {
		return dfs.Errorf(dfs.Invalid, "replication %d was asked for, but %d DataNodes are registered that are not gone: add DataNodes or ask for less", replication, registered)
	}
	return nil
}

func (n *Namespace) stat(c *api.Request) (api.Reply, error) {
	inode, err := c.Index(protocol.QueryInode)
	if err != nil {
		return api.Reply{}, err
	}
	var entry protocol.Entry
	err = n.State.ReadAs(c.By, func(v fsm.View, _ *fsm.State) (err error) {
		entry, err = statIn(v, c, c.Query.Get(protocol.QueryPath), inode)
		return err
	})
	return api.OK(entry), err
}

// statAll serves a batch of Stat. An item with long attributes, or that is closed to the caller, gets frame.ErrAlone,
// which has the client send it as a plain request.
func (n *Namespace) statAll(c *api.Request, items []api.Item[string, protocol.Entry]) error {
	return n.State.ReadAs(c.By, func(v fsm.View, _ *fsm.State) error {
		for i := range items {
			items[i].Response, items[i].Err = statIn(v, &items[i].Request, *items[i].Args, 0)
			if len(items[i].Response.Attributes) > batchAttributes || items[i].Response.Closed {
				items[i].Err = frame.ErrAlone
			}
		}
		return nil
	})
}

func statIn(v fsm.View, c *api.Request, name string, inode uint64) (protocol.Entry, error) {
	path, err := c.ParsePath(name)
	if err != nil {
		return protocol.Entry{}, err
	}
	entry, err := v.Entry(fsm.Target{Path: path, Inode: inode})
	entry.Path = c.Shown(entry.Path)
	return entryOf(entry), err
}

func entryOf(e fsm.Entry) protocol.Entry {
	entry := protocol.Entry{
		Name: e.Name, Path: e.Path, Type: protocol.TypeFile, Size: e.Size, MTime: e.Attributes.MTime(e.MTime), Inode: e.Inode,
		Attributes: e.Attributes, Replication: e.Replication, ChunkSize: e.ChunkSize, Chunks: e.Chunks, Implicit: e.Implicit,
		Closed: e.Closed,
	}
	entry.Version, entry.Edited = versionsOf(&e)
	if e.Directory {
		entry.Type = protocol.TypeDirectory
	} else if e.Symlink {
		entry.Type = protocol.TypeSymlink
	}
	return entry
}

func (n *Namespace) list(c *api.Request) (api.Reply, error) {
	path, err := c.Path()
	if err != nil {
		return api.Reply{}, err
	}
	limit, err := limitOf(c)
	if err != nil {
		return api.Reply{}, err
	}
	cursor := c.Query.Get(protocol.QueryCursor)
	entries, more, err := n.entries(c, path, cursor, limit, api.PageBytes)
	if err != nil {
		return api.Reply{}, err
	}
	for i := range entries {
		entries[i].Path = c.Shown(entries[i].Path)
	}
	response, err := encodeListing(entries, more, api.PageBytes)
	if err != nil {
		return api.Reply{}, err
	}
	if len(entries) <= fewEntries { // n.entries has charged the account only for a longer page
		err = c.Bill(len(response))
	}
	return api.OK(response), err
}

// listAll serves a batch of listings. All items together get about the bytes of one page. The remaining items get
// frame.ErrAlone, which has the client send them as plain requests.
func (n *Namespace) listAll(c *api.Request, items []api.Item[frame.Page, protocol.Listing]) error {
	left := int64(api.PageBytes)
	for i := range items {
		item := &items[i]
		path, err := item.ParsePath(item.Args.Path)
		if err != nil || left <= 0 {
			item.Err = cmp.Or(err, frame.ErrAlone)
			continue
		}
		// n.entries charges the account with an estimate. Give that back, and charge the real size instead.
		usedBefore := c.Account.Used()
		entries, more, err := n.entries(c, path, item.Args.Cursor, protocol.DefaultListLimit, api.PageBytes)
		c.Account.Give(c.Account.Used() - usedBefore)
		c.Account.Owe(sizeOf(entries))
		left -= sizeOf(entries)
		item.Err = cmp.Or(err, aloneIfClosed(entries))
		item.Response.Entries = make([]protocol.Entry, len(entries))
		for j, entry := range entries {
			entry.Path = c.Shown(entry.Path)
			item.Response.Entries[j] = entryOf(entry)
		}
		if more {
			item.Response.Cursor = entries[len(entries)-1].Name
		}
	}
	return nil
}

// aloneIfClosed returns frame.ErrAlone for a page with a Closed entry, one that the caller may neither read nor list.
// The encoding of a batch has no field for that.
func aloneIfClosed(entries []fsm.Entry) error {
	if slices.ContainsFunc(entries, func(e fsm.Entry) bool { return e.Closed }) {
		return frame.ErrAlone
	}
	return nil
}

// fewEntries are listed without asking whether there is memory for them.
const fewEntries = 16

// entries returns the next entries of a directory, of about pageBytes at most, and whether there are more. It first
// lists fewEntries, which need no charge. If the page is longer, it charges the request's memory account and lists
// again. While memory is short it returns a shorter page instead of waiting.
func (n *Namespace) entries(c *api.Request, path dfs.Path, cursor string, limit int, pageBytes int64) (entries []fsm.Entry, more bool, err error) {
	if cursor != "" {
		if err := dfs.CheckName(cursor); err != nil {
			return nil, false, dfs.Errorf(dfs.Invalid, "the cursor is not one that a listing gave: %w", err)
		}
	}
	var wanted int64 // bytes of the whole page; 0 if the first few entries are all of it
	err = n.State.ReadAs(c.By, func(v fsm.View, _ *fsm.State) (err error) {
		entries, more, err = v.List(path, cursor, min(limit, fewEntries))
		if more && len(entries) < limit {
			wanted, err = listingBytes(v, path, cursor, limit, pageBytes)
		}
		return err
	})
	if err != nil {
		return nil, false, err
	}
	listed := sizeOf(entries)
	for wanted > listed && c.Account.TryTake(2*wanted) != nil { // the entries, and their JSON
		wanted /= 2 // memory is short: try half the page
	}
	if wanted <= listed {
		return entries, more, nil
	}
	err = n.State.ReadAs(c.By, func(v fsm.View, _ *fsm.State) (err error) {
		entries, more, err = listUpTo(v, path, cursor, limit, wanted)
		return err
	})
	return entries, more, err
}

// listingBytes estimates the memory for the next page of a directory: twice the size of its entries, to have some to
// spare, but no more than page bytes. It measures the actual names, and does not assume limit entries, so that a small
// directory needs little memory while memory is short.
func listingBytes(v fsm.View, path dfs.Path, after string, limit int, page int64) (bytes int64, err error) {
	prefixBytes := len(path.String()) + 1 // the directory and a slash, in the path of each entry
	err = v.Names(path, after, func(name string, attributes dfs.Attributes) bool {
		bytes += 2 * entrySize(prefixBytes+len(name), name, attributes)
		limit--
		return limit > 0 && bytes < page
	})
	return min(bytes, page), err
}

// entryBytes is about what an entry takes without its names.
const entryBytes = 200

// sizeOf is about how many bytes entries take, in memory or as JSON.
func sizeOf(entries []fsm.Entry) (bytes int64) {
	for i := range entries {
		bytes += entrySize(len(entries[i].Path), entries[i].Name, entries[i].Attributes)
	}
	return bytes
}

func entrySize(pathBytes int, name string, attributes dfs.Attributes) int64 {
	return int64(entryBytes + pathBytes + 2*len(name) + len(attributes))
}

// listUpTo lists the entries of a directory that follow the name after, until it has limit of them or they take
// maxBytes. It also tells whether more follow.
func listUpTo(v fsm.View, path dfs.Path, after string, limit int, maxBytes int64) (entries []fsm.Entry, more bool, err error) {
	entries = make([]fsm.Entry, 0, min(int64(limit), maxBytes/entryBytes))
	more = true
	size := int64(0)
	for more && size < maxBytes && len(entries) < limit {
		var some []fsm.Entry
		some, more, err = v.List(path, after, min(limit-len(entries), fewEntries))
		if err != nil || len(some) == 0 {
			return entries, false, err
		}
		after = some[len(some)-1].Name
		entries = append(entries, some...)
		size += sizeOf(some)
	}
	return entries, more, nil
}

// encodeListing encodes entries as a protocol.Listing, and ends the page early once the JSON has reached the size
// bytes. It sets the cursor if entries are left over, or if more says that the directory has further ones. It encodes
// entry by entry, because escaping can make a name six times as long.
func encodeListing(entries []fsm.Entry, more bool, bytes int) (api.JSON, error) {
	encoded := make(api.JSON, 0, min(int64(bytes), 64+sizeOf(entries)))
	encoded = append(encoded, `{"entries":[`...)
	cursor := ""
	var next protocol.Entry // reused, because what is marshalled escapes to the heap
	for i := range entries {
		if i > 0 {
			encoded = append(encoded, ',')
		}
		next = entryOf(entries[i])
		entry, err := json.Marshal(&next)
		if err != nil {
			return nil, dfs.Errorf(dfs.Internal, "an entry could not be encoded: %w", err)
		}
		encoded = append(encoded, entry...)
		last := i == len(entries)-1
		if last && more {
			cursor = entries[i].Name
		}
		if !last && len(encoded) >= bytes { // the page is full
			cursor = entries[i].Name
			break
		}
	}
	quotedCursor, err := json.Marshal(cursor)
	if err != nil {
		return nil, dfs.Errorf(dfs.Internal, "a cursor could not be encoded: %w", err)
	}
	encoded = append(encoded, `],"cursor":`...)
	encoded = append(encoded, quotedCursor...)
	return append(encoded, '}'), nil
}

// getFile describes a file, or a part of it, with the places where its chunks can be read.
func (n *Namespace) getFile(c *api.Request) (api.Reply, error) {
	target, err := targetOf(c)
	wanted, bad := partOf(c)
	if err := cmp.Or(err, bad); err != nil {
		return api.Reply{}, err
	}
	locate := n.locatorForReaders(nil)
	file, err := n.fileUpTo(c, target, fewChunks, locate)
	if err != nil {
		return api.Reply{}, err
	}
	manyChunks := file.Chunks > min(fewChunks, wanted.limit)
	needsPlainCopy := file.Extents != nil && !knowsExtents(c) // the file was edited in place, and the client is older
	if manyChunks || needsPlainCopy {
		return n.getLargeFile(c, target, wanted, min(file.Chunks, wanted.limit))
	}
	n.recordDownload(c, &file)
	return api.OK(locate.file(c, &file)), nil
}

// getFiles serves a batch of GetFile. All items together get at most batchChunks chunks. A file that does not fit gets
// frame.ErrAlone, which has the client send it as a plain request.
func (n *Namespace) getFiles(_ *api.Request, items []api.Item[string, protocol.File]) error {
	locate := n.locatorForReaders(nil)
	left := batchChunks
	for i := range items {
		item := &items[i]
		var file fsm.File
		path, err := item.ParsePath(*item.Args)
		if err == nil {
			file, err = n.fileUpTo(&item.Request, fsm.Target{Path: path}, min(left, frame.MaxLocated), locate)
		}
		item.Err = err
		if !fitsBatch(&file) {
			item.Err = frame.ErrAlone
		}
		n.recordDownload(&item.Request, &file)
		item.Response = locate.file(&item.Request, &file)
		left -= len(file.Contents)
	}
	return nil
}

// fitsBatch tells whether the response to a batch can describe a file that fileUpTo has returned.
func fitsBatch(file *fsm.File) bool {
	if len(file.Contents) < file.Chunks || len(file.Attributes) > batchAttributes {
		return false // too many chunks, or too many bytes of attributes
	}
	// The encoding of a batch has no fields for extents, digests, or lost chunks.
	return file.Extents == nil && !hasDigests(file) && !slices.ContainsFunc(file.Contents, hasNoReplica)
}

// fileUpTo returns a file. Its Contents are filled in only if it has at most maxChunks chunks, whose DataNodes are then
// added to locate.
func (n *Namespace) fileUpTo(c *api.Request, target fsm.Target, maxChunks int, locate locator) (file fsm.File, err error) {
	err = n.State.ReadAs(c.By, func(v fsm.View, s *fsm.State) (err error) {
		if file.Entry, err = v.Entry(target); err == nil && file.Chunks <= maxChunks {
			file, err = v.File(target)
		}
		locate.add(s, &file)
		return err
	})
	return file, err
}

const (
	fewChunks       = 64      // how many chunks of a file are described without a charge to the memory account
	batchChunks     = 256     // the same for all files of a batch together
	batchAttributes = 4 << 10 // how many bytes of attributes an item of a batch may have
	bytesPerChunk   = 128     // the memory that an fsm.Chunk takes with its lists
)

// getLargeFile is getFile for a file with many chunks, or one whose extents the client cannot read. It charges the
// memory account for the expected number of chunks, and streams the response.
func (n *Namespace) getLargeFile(c *api.Request, target fsm.Target, wanted part, chunks int) (api.Reply, error) {
	if err := c.Account.Take(c.Context(), int64(chunks)*bytesPerChunk); err != nil {
		return api.Reply{}, err
	}
	var nodes []fsm.Node
	read := func() (file fsm.File, err error) {
		err = n.State.ReadAs(c.By, func(v fsm.View, s *fsm.State) (err error) {
			file, err = v.FilePart(target, wanted.offset, wanted.limit)
			nodes = s.Nodes()
			return err
		})
		return file, err
	}
	file, err := read()
	if err == nil && file.Extents != nil && !knowsExtents(c) {
		file, err = n.withoutExtents(c, read)
	}
	if err != nil {
		return api.Reply{}, err
	}
	if more := len(file.Contents) - chunks; more > 0 { // it was replaced by a larger one meanwhile
		c.Account.Owe(int64(more) * bytesPerChunk)
	}
	n.recordDownload(c, &file)
	return api.OK(&api.Stream{Write: func(e *api.Encoder) error {
		locate := n.locatorForReaders(nodes)
		return e.Object(describeFile(c, &file), "chunks", len(file.Contents), func(i int) any { return locate.chunk(&file, i, c.AccessTokens) })
	}}), nil
}

// describeFile returns the description of a file, still without its chunks.
func describeFile(c *api.Request, f *fsm.File) protocol.File {
	file := protocol.File{
		Path: c.Shown(f.Path), Type: protocol.TypeFile, Size: f.Size, MTime: f.Attributes.MTime(f.MTime), Inode: f.Inode,
		Attributes: f.Attributes, Replication: f.Replication, ChunkSize: f.ChunkSize, Chunks: []protocol.LocatedChunk{}, GrownFrom: f.GrownFrom,
	}
	file.Version, file.Edited = versionsOf(&f.Entry)
	if f.Extents != nil {
		file.Window = &protocol.Window{From: f.From, To: f.To, FirstChunk: f.FirstChunk}
	}
	return file
}
