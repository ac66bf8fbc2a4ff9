package dfs

import (
	"strconv"
	"strings"
)

// Session is the lease of the mount that makes a request. The zero Session is none.
type Session struct {
	Token     uint64
	Exclusive bool // its changes are refused once the lease has ended
}

const exclusiveMark = ";exclusive"

// String returns what ParseSession reads.
func (s Session) String() string {
	text := strconv.FormatUint(s.Token, 10)
	if s.Exclusive {
		text += exclusiveMark
	}
	return text
}

// ParseSession reads TOKEN or TOKEN;exclusive. The empty text is no session. Errors: Invalid.
func ParseSession(text string) (Session, error) {
	if text == "" {
		return Session{}, nil
	}
	digits, exclusive := strings.CutSuffix(text, exclusiveMark)
	token, err := strconv.ParseUint(digits, 10, 64)
	if err != nil || token == 0 {
		return Session{}, Errorf(Invalid, "%.40q is not a session: give the token of its lease, alone or followed by %q", text, exclusiveMark)
	}
	return Session{token, exclusive}, nil
}
