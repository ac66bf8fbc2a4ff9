package webdav

import (
	"strings"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

// maxLists bounds an If header, since each list may take requests to the NameNodes.
const maxLists = 2 * dfs.MaxTokens

// list is a part of an If header (RFC 4918, section 10.4). It holds when all its terms do, and the
// header when any list does.
type list struct {
	url   string // the resource that the terms are about; "" for the resource of the request
	terms []term
}

// term says that a resource has a lock token or an entity tag, or, with the keyword Not, that it lacks it.
type term struct {
	not         bool
	token, etag string // exactly one of the two is set
}

func (t term) testsETag() bool { return t.etag != "" }

// parseIf parses an If header. A URL in angle brackets applies to all lists up to the next URL.
func parseIf(header string) (lists []list, _ error) {
	bad := dfs.Errorf(dfs.Invalid, `the If header must be like (<token> ["etag"]) or <url> (<token>), with %d lists at most`, maxLists)
	url := ""
	for s := scanner(header); !s.atEnd(); {
		if tag, ok := s.between("<", ">"); ok {
			if url == "" && len(lists) > 0 { // either all lists have a URL, or none
				return nil, bad
			}
			url = tag
		}
		terms := s.terms()
		if terms == nil || len(lists) == maxLists {
			return nil, bad
		}
		lists = append(lists, list{url, terms})
	}
	return lists, nil
}

// scanner is the unread rest of a header. Its methods skip leading blanks.
type scanner string

func (s *scanner) atEnd() bool {
	*s = scanner(strings.TrimLeft(string(*s), " \t"))
	return *s == ""
}

// take consumes word, in any case, if it comes next.
func (s *scanner) take(word string) bool {
	if s.atEnd() || len(*s) < len(word) || !strings.EqualFold(string(*s)[:len(word)], word) {
		return false
	}
	*s = (*s)[len(word):]
	return true
}

// between consumes a text in the delimiters begin and end, and returns it trimmed. If no such text comes next, or it is
// blank, between consumes nothing and returns false.
func (s *scanner) between(begin, end string) (string, bool) {
	rest := *s
	if !rest.take(begin) {
		return "", false
	}
	inner, after, ok := strings.Cut(string(rest), end)
	inner = strings.TrimSpace(inner)
	if !ok || inner == "" {
		return "", false
	}
	*s = scanner(after)
	return inner, true
}

// terms consumes the terms of one list, with their parentheses. It returns nil if the list is malformed or empty.
func (s *scanner) terms() (terms []term) {
	if !s.take("(") {
		return nil
	}
	for !s.take(")") {
		t := term{not: s.take("Not")}
		var ok bool
		if t.token, ok = s.between("<", ">"); !ok {
			t.etag, ok = s.between("[", "]")
		}
		if !ok {
			return nil
		}
		terms = append(terms, t)
	}
	return terms
}
