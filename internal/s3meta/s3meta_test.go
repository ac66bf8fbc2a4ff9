package s3meta

import (
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

func stored(t *testing.T, m Metadata) dfs.Attributes {
	t.Helper()
	attributes, err := dfs.NewAttributes(m.Stored())
	if err != nil {
		t.Fatal(err)
	}
	return attributes
}

func TestStoredForm(t *testing.T) {
	m := Metadata{AttrType: DefaultType, AttrCache: "", dfs.AttrTags: EncodeTags([]Tag{{"b", "x y"}, {"a", ""}})}
	m.SetUser("Empty", "")
	m.SetChecksum(Checksum{"CRC32", "AAAAAA==-3"})
	m.SetPartSizes([]int64{8, 8, 3})
	m.SetPartChecksums([]string{"a", "b", "c"})
	want := map[string]string{"s3-tags": "a=&b=x+y", "x-amz-meta-empty": "", "checksum-crc32": "AAAAAA==-3", "content-parts": "2x8 1x3", "content-part-checksums": "a b c"}
	if got := m.Stored(); !maps.Equal(got, want) {
		t.Errorf("%q; want %q", got, want)
	}
	a := stored(t, m)
	if ChecksumOf(a).Type() != Composite || PartChecksums(a, 3)[2].Value != "c" || PartChecksums(a, 2) != nil || PartSizes(a, 20) != nil {
		t.Errorf("%q is misread", a)
	}
}

// The state machine has its own list, which old logs fix.
func TestNameNodesKnowEveryAttributeOfAnObject(t *testing.T) {
	m := Metadata{dfs.AttrTags: "a=b", AttrUpload: "1", AttrParts: "1x1", AttrPartSums: "a"}
	for name := range Headers {
		m[name] = "x"
	}
	m.SetUser("short", "x")
	m.SetUser(strings.Repeat("long", 100), "x")
	m.SetChecksum(Checksum{"CRC32", "AAAAAA=="})
	if got := stored(t, m).OfObject(); len(got) != len(m) {
		t.Errorf("only %q of %q", got, m)
	}
}

func TestBucketNames(t *testing.T) {
	for name, want := range map[string][2]bool{
		"abc": {true, true}, "a-b.c9": {true, true}, "1.2.3.a": {true, true}, "a..b": {true, false}, "a.-b": {true, false},
		"ab": {}, "-ab": {}, "ab.": {}, "aBc": {}, "a_b": {}, "a/b": {}, "10.0.0.1": {}, strings.Repeat("a", 64): {},
	} {
		if got := [2]bool{IsBucketName(name), IsNewBucketName(name)}; got != want {
			t.Errorf("%q: %v; want %v", name, got, want)
		}
	}
}

func FuzzPartSizes(f *testing.F) {
	f.Add("2x8 1x3", int64(19))
	f.Fuzz(func(t *testing.T, text string, total int64) {
		sizes := PartSizes(dfs.Attributes(AttrParts+"\x00"+text+"\x00"), total)
		m := Metadata{}
		m.SetPartSizes(sizes)
		if again := PartSizes(stored(t, m), total); len(sizes) > MaxParts || len(m) > 0 && !slices.Equal(again, sizes) {
			t.Errorf("%v, then %v", sizes, again)
		}
	})
}
