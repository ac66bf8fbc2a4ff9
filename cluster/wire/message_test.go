package wire

import (
	"bufio"
	"io"
	"reflect"
	"runtime"
	"strings"
	"testing"

	"github.com/hashicorp/raft"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

func someConfiguration(ids ...string) raft.Configuration {
	var c raft.Configuration
	for i, id := range ids {
		c.Servers = append(c.Servers, raft.Server{ID: raft.ServerID(id), Address: raft.ServerAddress("127.0.0.1:" + string(rune('1'+i)))})
	}
	return c
}

// zeros goes on for ever.
type zeros struct{}

func (zeros) Read(p []byte) (int, error) { clear(p); return len(p), nil }

// TestHostileMessages: what is announced costs nothing, and what goes on for ever
// ends at the bound.
func TestHostileMessages(t *testing.T) {
	field := func(name, value string) string { return string(packText(nil, name)) + value }
	list := func(n int, each string) string {
		return "\xdd\x00\x00" + string(rune(n>>8)) + string(rune(n&0xff)) + strings.Repeat(each, n)
	}
	cases := map[string]string{
		"no kind":                   "\x09\x80",
		"not fields":                "\x00\xc1",
		"a list of 2^32-1":          "\x00\x81" + field("Entries", "\xdd\xff\xff\xff\xff\x81"+field("Data", "\xc6\xff\xff\xff\xff")),
		"a text of 2^32-1":          "\x00\x81" + field("Leader", "\xdb\xff\xff\xff\xff"),
		"an entry of 2^32-1":        "\x00\x81" + field("Entries", "\x91\x81"+field("Data", "\xc6\xff\xff\xff\xff")),
		"fields without end":        "\x00\xdf\xff\xff\xff\xff",
		"unknown text of 2^31":      "\x00\x81" + field("Odd", "\xdb\x80\x00\x00\x00"),
		"unknown list of 2^32-1":    "\x00\x81" + field("Odd", "\xdd\xff\xff\xff\xff"),
		"unknown map of 2^32-1":     "\x00\x81" + field("Odd", "\xdf\xff\xff\xff\xff"),
		"nested deeply":             "\x00\x81" + field("Odd", strings.Repeat("\x91", 1<<20)),
		"a long name":               "\x00\x81\xdb\xff\xff\xff\xff",
		"more entries than sent":    "\x00\x81" + field("Entries", "\xdd\x00\x00\x01\x01"),
		"a number that is negative": "\x01\x81" + field("Term", "\xd3\xff\xff\xff\xff\xff\xff\xff\xff"),
		"a number that is a text":   "\x01\x81" + field("Term", "\xa1x"),
		"a text that is a number":   "\x01\x81" + field("ID", "\x07"),
		"yes that is a number":      "\x01\x81" + field("LeadershipTransfer", "\x07"),
		"a snapshot of 2^63":        "\x02\x81" + field("Size", "\xcf\x80\x00\x00\x00\x00\x00\x00\x00"),
		"a snapshot before zero":    "\x02\x81" + field("Size", "\xff"),
		"members of 2^32-1":         "\x02\x81" + field("Configuration", "\xdb\xff\xff\xff\xff"),
		"header of a vote":          "\x01\x81" + field("ID", "\xdb\x04\x00\x00\x00"),
		"header of an append":       "\x00\x81" + field("Addr", "\xdb\x04\x00\x00\x00"),
		"entries of extensions":     "\x00\x81" + field("Entries", list(200, "\x81"+field("Extensions", "\xda\xff\xff"))),
	}
	const receiveBuffer = 64 << 10 // bytes
	for name, data := range cases {
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		rest := &io.LimitedReader{R: zeros{}, N: 1 << 40}
		r := bufio.NewReaderSize(io.MultiReader(strings.NewReader(data[1:]), rest), receiveBuffer)
		_, err := ReadMessage(r, data[0], MaxMessage)
		runtime.ReadMemStats(&after)
		if code := dfs.CodeOf(err); code != dfs.Invalid && code != dfs.TooLarge {
			t.Errorf("%s: %v", name, err)
		}
		if grown := after.TotalAlloc - before.TotalAlloc; grown > 1<<20 {
			t.Errorf("%s: %d bytes were allocated", name, grown)
		}
		if read := 1<<40 - rest.N; read > MaxMessage+receiveBuffer {
			t.Errorf("%s: %d bytes were read", name, read)
		}
	}
}

func TestParseConfiguration(t *testing.T) {
	encode := raft.EncodeConfiguration
	many := raft.Configuration{}
	for i := range maxMembers + 1 {
		id := "nn" + strings.Repeat("x", i)
		many.Servers = append(many.Servers, raft.Server{ID: raft.ServerID(id[:min(len(id), 40)]), Address: "127.0.0.1:1"})
	}
	good := someConfiguration("nn1", "nn2", "nn3")
	good.Servers[2].Suffrage = raft.Nonvoter
	changed := func(change func(*raft.Server)) []byte {
		c := good.Clone()
		change(&c.Servers[1])
		return encode(c)
	}
	if c, err := ParseConfiguration(encode(good)); err != nil || !reflect.DeepEqual(c, good) {
		t.Errorf("got %+v, %v", c, err)
	}
	for name, b := range map[string][]byte{
		"nothing":            nil,
		"garbage":            []byte("garbage"),
		"cut off":            encode(good)[:20],
		"goes on":            append(encode(good), 0),
		"nobody":             encode(raft.Configuration{}),
		"too many":           encode(many),
		"no ID":              changed(func(s *raft.Server) { s.ID = "" }),
		"odd ID":             changed(func(s *raft.Server) { s.ID = "../nn" }),
		"no address":         changed(func(s *raft.Server) { s.Address = "" }),
		"address without":    changed(func(s *raft.Server) { s.Address = "host" }),
		"ID twice":           changed(func(s *raft.Server) { s.ID = "nn1" }),
		"address twice":      changed(func(s *raft.Server) { s.Address = good.Servers[0].Address }),
		"unknown suffrage":   changed(func(s *raft.Server) { s.Suffrage = 7 }),
		"nobody votes":       encode(raft.Configuration{Servers: []raft.Server{good.Servers[2]}}),
		"a list of 2^32-1":   []byte("\x81\xa7Servers\xdd\xff\xff\xff\xff"),
		"an address of 2^31": []byte("\x81\xa7Servers\x91\x81\xa7Address\xdb\x80\x00\x00\x00"),
	} {
		if c, err := ParseConfiguration(b); dfs.CodeOf(err) != dfs.Invalid {
			t.Errorf("%s: %+v, %v", name, c, err)
		}
	}
}
