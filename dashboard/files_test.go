package dashboard_test

import (
	"strings"
	"testing"

	"github.com/dfs-go/dfs-go/test/testbed/inproc"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

func TestFilesOfferWhatAKeyMayDo(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		s := start(t, inproc.Config{NameNodes: 1, DataNodes: 3})
		writer, reader, adder := s.key("writer", "write:/d"), s.key("reader", "read:/d"), s.key("adder", "add:/d")
		s.expect(200, "", "PUT content?path=/d/a", strings.NewReader("x"), writer)
		s.expect(200, "", "POST snapshots?path=/d&name=s", nil, s.key("boss", "admin"))
		const all = `"may":{"rename":true,"delete":true}`
		for _, test := range []struct{ key, line, text string }{
			{writer, "GET directory?path=/d", `"may_add":true`},
			{adder, "GET directory?path=/d", `"may_add":true`},
			{reader, "GET directory?path=/d", `"may_add":false`},
			{writer, "GET directory?path=/", `"may_add":false`},
			{writer, "GET list?path=/d&changes=true", all},
			{writer, "GET search?path=/d&text=a&changes=true", all},
			{writer, "GET layout?path=/d/a", all},
			{reader, "GET layout?path=/d/a", `"may":{}`},
			{writer, "GET layout?path=/d/.snapshot/s/a", `"may":{}`},
		} {
			s.expect(200, test.text, test.line, nil, test.key)
		}
		if listed := s.expect(200, `"name":"a"`, "GET list?path=/d&changes=true", nil, reader); strings.Contains(string(listed), `"may"`) {
			t.Errorf("a reader is offered a change: %s", listed)
		}
	})
}
