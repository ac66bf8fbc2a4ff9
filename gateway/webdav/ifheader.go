package webdav

import (
	"strings"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

// maxLists bounds an If header, since each list may take calls.
const maxLists = 2 * dfs.MaxTokens

// list is a part of an If header (RFC 4918, section 10.4). It holds when all its terms do, and the
// header when any list does.
type list struct {
	url   string // "" for that of the request
	terms []term
}

// term says that a resource has a lock token or an entity tag, or with not that it has not.
type term struct {
	not         bool
	token, etag string // one of them
}

func parseIf(header string) (lists []list, _ error) {
	bad := dfs.Errorf(dfs.Invalid, `the If header must be like (<token> ["etag"]) or <url> (<token>), with %d lists at most`, maxLists)
	url := ""
	for s := scanner(header); !s.atEnd(); {
		if tag, ok := s.between("<", ">"); ok {
			if url == "" && len(lists) > 0 {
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

// scanner is the rest of a header. Its methods skip blanks, and take nothing else when they fail.
type scanner string

func (s *scanner) atEnd() bool {
	*s = scanner(strings.TrimLeft(string(*s), " \t"))
	return *s == ""
}

func (s *scanner) take(word string) bool {
	if s.atEnd() || len(*s) < len(word) || !strings.EqualFold(string(*s)[:len(word)], word) {
		return false
	}
	*s = (*s)[len(word):]
	return true
}

func (s *scanner) between(begin, end string) (string, bool) {
	rest := *s
	if !rest.take(begin) {
		return "", false
	}
	inner, after, ok := strings.Cut(string(rest), end)
	if inner = strings.TrimSpace(inner); !ok || inner == "" {
		return "", false
	}
	*s = scanner(after)
	return inner, true
}

// terms returns nil unless there are some, in parentheses.
func (s *scanner) terms() (terms []term) {
	if !s.take("(") {
		return nil
	}
	for !s.take(")") {
		t, ok := term{not: s.take("Not")}, false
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
