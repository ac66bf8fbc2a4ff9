package event

import (
	"strconv"
	"strings"
	"testing"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

func TestTheKeyWithTheMostRecordsLosesItsOldest(t *testing.T) {
	table, now := NewDepartures(), int64(0)
	add := func(key dfs.KeyID, parent uint64, count int) {
		for i := range count {
			now++
			table.Add(&Departure{Parent: parent, Name: strconv.Itoa(i), Key: key, Time: now})
		}
	}
	add("quiet", 1, 1)
	for range 3 {
		add("journal", 2, 1)
	}
	frozen := table.Copy()
	add("busy", 3, MaxDeparturesPerKey+1)
	if table.Get(3, "0") != nil || table.Get(3, "1") == nil || table.Since != 5 || table.slots != MaxDeparturesPerKey+2 {
		t.Errorf("beyond the share of a key: %d slots, complete since %d", table.slots, table.Since)
	}
	for i := range 4 {
		add(dfs.KeyID("k"+strconv.Itoa(i)), uint64(4+i), MaxDeparturesPerKey)
	}
	for key, slots := range table.slotsOf.Scan {
		if even := (MaxDepartures - 2) / 5; slots != 1 && slots != even && slots != even+1 {
			t.Errorf("%s has %d slots; want about %d", key, slots, even)
		}
	}
	if table.slots != MaxDepartures || table.Get(1, "0") == nil || table.Get(2, "0") == nil || frozen.Get(3, "1") != nil {
		t.Errorf("a full table has %d slots, has lost the records of quiet keys, or has changed its copy", table.slots)
	}
}

func TestLongRecordsTakeSeveralSlots(t *testing.T) {
	table := NewDepartures()
	for i := range MaxDeparturesPerKey {
		table.Add(&Departure{Parent: uint64(i), Name: "d", Permissions: dfs.Attributes(strings.Repeat("x", 8*slotBytes))})
	}
	if most := int64(MaxDeparturesPerKey * (departureBytes + slotBytes)); table.Bytes() > most {
		t.Errorf("one key has %d bytes; want at most %d", table.Bytes(), most)
	}
}

func BenchmarkAdd(b *testing.B) {
	table, parent := NewDepartures(), uint64(0)
	for b.Loop() {
		parent++
		table.Add(&Departure{Parent: parent, Name: "file", Key: "alice"})
	}
}
