package webdav

import (
	"net/http"
	"reflect"
	"strings"
	"testing"
)

func TestParseIf(t *testing.T) {
	got, err := parseIf(`</a> (<urn:x> ["e"]) (not<DAV:no-lock>)	<http://h/b>([W/"f"])`)
	want := []list{{"/a", []term{{token: "urn:x"}, {etag: `"e"`}}}, {"/a", []term{{not: true, token: "DAV:no-lock"}}}, {"http://h/b", []term{{etag: `W/"f"`}}}}
	if err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("%+v, %v", got, err)
	}
	for _, bad := range []string{"x", "()", "(<a>", "(<>)", "(Not)", "</a>", "</a> </b> (<t>)", "(<t>) </a> (<t>)", strings.Repeat("(<t>)", maxLists+1)} {
		if _, err := parseIf(bad); err == nil {
			t.Errorf("%q was taken", bad)
		}
	}
}

// FuzzIf writes again what was understood, which must mean the same.
func FuzzIf(f *testing.F) {
	f.Add(`</a> (<urn:x> ["e"]) (Not <DAV:no-lock>)`)
	f.Add(`(<urn:x>)(["e"])`)
	f.Fuzz(func(t *testing.T, header string) {
		lists, err := parseIf(header)
		if err != nil {
			return
		}
		text := ""
		for _, l := range lists {
			if l.url != "" {
				text += "<" + l.url + ">"
			}
			text += "("
			for _, term := range l.terms {
				if term.not {
					text += "Not "
				}
				if term.token != "" {
					text += "<" + term.token + ">"
				} else {
					text += "[" + term.etag + "]"
				}
			}
			text += ")"
		}
		if again, err := parseIf(text); err != nil || !reflect.DeepEqual(again, lists) {
			t.Fatalf("%+v became %+v, %v", lists, again, err)
		}
	})
}

func TestBadXML(t *testing.T) {
	for _, bad := range []string{
		"<a>", "<a/><b/>", `<a xmlns:p=""/>`, `<a b="1" b="2"/>`, `<p:1 xmlns:p="u"/>`, `<!DOCTYPE a [<!ENTITY e "x">]><a>&e;</a>`,
		strings.Repeat("<a>", maxNesting+1) + strings.Repeat("</a>", maxNesting+1), "<a>" + strings.Repeat("<b/>", maxNodes+1) + "</a>",
	} {
		if _, err := parseXML(bad); err == nil {
			t.Errorf("%.60q was taken", bad)
		}
	}
}

// FuzzXML makes sure that a property comes back as it was stored.
func FuzzXML(f *testing.F) {
	f.Add(`<p:a xmlns:p="u" xml:lang="de" p:b="&#10;">x<![CDATA[<]]><c xmlns="v"><d xmlns=""/></c></p:a>`)
	f.Add(lockInfo)
	f.Fuzz(func(t *testing.T, text string) {
		n, err := parseXML(text)
		if err != nil || len(text) > maxNodes { // declarations are added, and count
			return
		}
		if again, err := parseXML(n.String()); err != nil || again.String() != n.String() {
			t.Fatalf("%s became %s, %v", n, again, err)
		}
	})
}

func FuzzRange(f *testing.F) {
	f.Add("bytes=2-4", uint32(10))
	f.Add("bytes=-5", uint32(0))
	f.Fuzz(func(t *testing.T, header string, size uint32) {
		offset, length, status := parseRange(header, int64(size))
		if offset < 0 || length < 0 || offset+length > int64(size) || status == http.StatusPartialContent && length == 0 {
			t.Fatal(offset, length, status)
		}
	})
}
