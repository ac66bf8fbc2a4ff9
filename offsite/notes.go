package offsite

import (
	"context"
	"maps"
	"slices"

	"github.com/dfs-go/dfs-go/offsite/archive"
)

// recordDamage writes a note that names damaged packs, so that later runs send their data again. It also clears
// the intact packs from earlier notes, since a store may have failed only for a while. Notes cannot be edited, so
// such a note is deleted, and its other packs go into the new note.
func recordDamage(ctx context.Context, a *archive.Archive, damaged []archive.Hash, intact map[archive.Hash]bool) error {
	listing, err := a.List(ctx, archive.Notes)
	if err != nil {
		return err
	}
	leaveOut := make(map[archive.Hash]bool) // the packs to leave out of the new note: intact, or in a note that stays
	maps.Copy(leaveOut, intact)
	var outdated []archive.Object
	for _, o := range listing.Sorted() {
		note, err := a.ReadNote(ctx, o)
		if err != nil && !isDamageOrWrongKey(err) {
			return err
		}
		if slices.ContainsFunc(note.Packs, func(pack archive.Hash) bool { return intact[pack] }) {
			outdated = append(outdated, o)
			damaged = append(damaged, note.Packs...)
			continue
		}
		for _, pack := range note.Packs {
			leaveOut[pack] = true
		}
	}
	damaged = slices.DeleteFunc(damaged, func(pack archive.Hash) bool { return leaveOut[pack] })
	if len(damaged) > 0 {
		if err := a.PutNote(ctx, archive.Note{Packs: damaged}); err != nil {
			return err
		}
	}
	return eachObject(ctx, outdated, a.Store.Delete)
}

// readNotes returns the packs that a verify or a restore has found damaged.
func readNotes(ctx context.Context, a *archive.Archive, warn func(string)) (map[archive.Hash]bool, error) {
	notes, err := a.List(ctx, archive.Notes)
	if err != nil {
		return nil, err
	}
	damaged := make(map[archive.Hash]bool)
	for _, o := range notes.Sorted() {
		note, err := a.ReadNote(ctx, o)
		if isDamageOrWrongKey(err) {
			warn(err.Error() + "; run 'dfs offsite verify --read-data' to replace it")
			continue
		} else if err != nil {
			return nil, err
		}
		for _, pack := range note.Packs {
			damaged[pack] = true
		}
	}
	return damaged, nil
}
