package dfs

import (
	"maps"
	"slices"
	"strings"
)

// OfUpload returns the names of the user metadata of S3. Tools keep the time and the hashes of the content
// there, under names of their own, so an edit outdates all of it, except the owner and the mode that s3fs stores.
func (a Attributes) OfUpload() (names []string) {
	for name := range a.All() {
		short, user := strings.CutPrefix(name, "x-amz-meta-")
		ownership := short == AttrMode || short == AttrUID || short == AttrGID
		if user && !ownership || strings.HasPrefix(name, "s3-meta-") {
			names = append(names, name)
		}
	}
	return names
}

// SameObject tells whether a and b differ only in owner, mode, times and extended attributes.
func (a Attributes) SameObject(b Attributes) bool {
	return maps.Equal(a.withoutPOSIX(), b.withoutPOSIX())
}

func (a Attributes) withoutPOSIX() map[string]string {
	rest := maps.Collect(a.All())
	maps.DeleteFunc(rest, func(name, _ string) bool {
		if namespace, _, dotted := strings.Cut(name, "."); dotted && name != AttrNode {
			return slices.Contains([]string{"posix", "user", "system", "security", "trusted"}, namespace)
		}
		return slices.Contains([]string{AttrMode, AttrUID, AttrGID, AttrMTime}, name)
	})
	return rest
}
