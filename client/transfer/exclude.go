package transfer

// Excluder returns a function that tells whether a path, relative to the top of a tree, matches one
// of the patterns of Filter.Exclude. It does not look at the directories above the path, and is not
// safe for concurrent use.
func Excluder(patterns []string) (func(path string, isDir bool) bool, error) {
	m, err := newMatcher(Filter{Exclude: patterns})
	if err != nil {
		return nil, err
	}
	return m.excludes, nil
}
