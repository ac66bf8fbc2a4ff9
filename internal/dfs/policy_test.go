package dfs

import (
	"maps"
	"testing"
	"time"
)

func TestParseRedundancy(t *testing.T) {
	for text, want := range map[string]Redundancy{"1": {1, 0}, "16": {1, 15}, "2+1": {2, 1}, "8+3": {8, 3}} {
		if got, err := ParseRedundancy(text); err != nil || got != want || got.String() != text {
			t.Errorf("%q is %v, %v", text, got, err)
		}
	}
	for _, text := range []string{"", "0", "17", "+3", "-1", "4+", "1+2", "9+2", "4+0", "4+4", "4+2+1", "4 + 2", "4++2", "260+2", "four"} {
		if got, err := ParseRedundancy(text); CodeOf(err) != Invalid {
			t.Errorf("%q is %v, %v", text, got, err)
		}
	}
}

func TestSettingsAreInheritedOneByOne(t *testing.T) {
	var none StoragePolicy
	if none.Redundancy() != Copies(3) || none.EncodeAfter() != 24*time.Hour {
		t.Errorf("the defaults are %v and %v", none.Redundancy(), none.EncodeAfter())
	}
	above, own := StoragePolicy{SettingRedundancy: "4+2", SettingEncodeAfter: "1h0m0s"}, StoragePolicy{SettingRedundancy: "2"}
	if got := own.Over(above); got.String() != "encode-after=1h0m0s redundancy=2" || len(own) != 1 || above[SettingRedundancy] != "4+2" {
		t.Errorf("%v over %v is %v", own, above, got)
	}
	for _, values := range []map[string]string{{"colour": "red"}, {SettingEncodeAfter: "-1s"}, {SettingEncodeAfter: "soon"}, {SettingRedundancy: ""}} {
		if _, err := NewStoragePolicy(values); CodeOf(err) != Invalid {
			t.Errorf("%v: %v", values, err)
		}
	}
}

// FuzzStoragePolicy: what is accepted is usable, and is read again as it is written.
func FuzzStoragePolicy(f *testing.F) {
	for _, seed := range []string{"redundancy=4+2", "encode-after=90m redundancy=03", "redundancy=2 redundancy=3", ""} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) {
		policy, err := Attributes(AttrStorage + "\x00" + text + "\x00").StoragePolicy()
		if err != nil {
			return
		}
		again, err := Attributes(AttrStorage + "\x00" + policy.String() + "\x00").StoragePolicy()
		if err != nil || !maps.Equal(policy, again) || CheckReplication(policy.Redundancy().Replication()) != nil || policy.Redundancy().Data == 0 || policy.EncodeAfter() < 0 {
			t.Fatalf("%q is %v, and then %v, %v", text, policy, again, err)
		}
	})
}
