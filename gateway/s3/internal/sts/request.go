package sts

import (
	"maps"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/dfs-go/dfs-go/gateway/s3/internal/signature"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/iam"
	"github.com/dfs-go/dfs-go/internal/textfile"
)

// Action is what a request asks for.
type Action string

const (
	AssumeRole                Action = "AssumeRole"
	AssumeRoleWithWebIdentity Action = "AssumeRoleWithWebIdentity"
	GetCallerIdentity         Action = "GetCallerIdentity"
)

const (
	version     = "2011-06-15"
	minDuration = 15 * time.Minute
	maxDuration = 12 * time.Hour // of AssumeRole
	maxRoleARN  = 2048           // bytes
)

// Request is a validated request. Parameters that were not given are zero.
type Request struct {
	Action      Action
	RoleARN     string // accepted, but it has no effect on the rights of the credential
	SessionName string
	Policy      string
	Duration    time.Duration
	Token       string // a JWT
}

// parameters are those that each action takes. Any other is refused: a misspelled Policy, or a tag
// that a policy counts on, would give a credential more rights than were meant.
var parameters = map[Action][]string{
	AssumeRole: {"RoleArn", "RoleSessionName", "DurationSeconds", "Policy", "ExternalId", "TokenRevokeType"},
	AssumeRoleWithWebIdentity: {
		"RoleArn", "RoleSessionName", "DurationSeconds", "Policy", "WebIdentityToken", "WebIdentityAccessToken", "WebIdentityRefreshToken", "TokenRevokeType",
	},
	GetCallerIdentity: {},
}

// lists are the list parameters, which SDKs send without a value when the list is empty.
var lists = []string{"PolicyArns", "Tags", "TransitiveTagKeys", "ProvidedContexts"}

var sessionName = regexp.MustCompile(`^[\w+=,.@-]+$`)

// Parse reads the parameters of the query and of the body, which is a form. With an error, the result is zero
// except for Action, which is set if it is valid.
func Parse(query url.Values, body string) (Request, error) {
	given, err := merge(query, body)
	if err != nil {
		return Request{}, err
	}
	action := Action(given["Action"])
	if action == "" {
		return Request{}, newError(http.StatusBadRequest, "MissingAction", "The request has no parameter Action.")
	}
	if _, known := parameters[action]; !known {
		return Request{}, newError(http.StatusBadRequest, "InvalidAction", "There is no action %.64q. DFS-Go has AssumeRole, AssumeRoleWithWebIdentity and GetCallerIdentity, and no IAM API.", action)
	}
	r := Request{Action: action}
	for _, name := range slices.Sorted(maps.Keys(given)) {
		if err := r.set(name, given[name]); err != nil {
			return Request{Action: action}, err
		}
	}
	if action == AssumeRoleWithWebIdentity && r.Token == "" {
		return Request{Action: action}, invalid("WebIdentityToken is missing or empty.")
	}
	return r, nil
}

// merge joins the parameters of the query and of the body. It refuses a parameter with two different values.
func merge(query url.Values, body string) (map[string]string, error) {
	form, err := url.ParseQuery(body)
	if err != nil {
		return nil, newError(http.StatusBadRequest, "MalformedQueryString", "The body is not a valid application/x-www-form-urlencoded form.")
	}
	given := make(map[string]string)
	for _, source := range []url.Values{query, form} {
		for name, values := range source {
			for _, value := range values {
				if earlier, twice := given[name]; twice && earlier != value {
					return nil, invalid("The parameter %.64q has two values.", name)
				}
				given[name] = value
			}
		}
	}
	return given, nil
}

// set validates one parameter and stores it in r. A parameter that the action takes but Request lacks is ignored.
func (r *Request) set(name, value string) error {
	switch {
	// Nothing to set: the action itself, a part of the signature, or an empty list.
	case name == "Action", signature.IsAmzName(name), value == "" && slices.Contains(lists, name):
		return nil
	case name == "Version" && value == version:
		return nil
	case name == "Version":
		return newError(http.StatusBadRequest, "InvalidAction", "There is no version %.64q of STS; use %s.", value, version)
	case strings.HasPrefix(name, "PolicyArns"):
		return invalid("DFS-Go has no managed policies: give the text in Policy, and no PolicyArns.")
	case !slices.Contains(parameters[r.Action], name):
		return invalid("%s does not take the parameter %.64q in DFS-Go.", r.Action, name)
	}
	switch name {
	case "RoleArn":
		if len(value) > maxRoleARN {
			return invalid("RoleArn has at most %d bytes.", maxRoleARN)
		}
		r.RoleARN = value
	case "RoleSessionName":
		if len(value) > dfs.MaxSessionName || !sessionName.MatchString(value) {
			return invalid("RoleSessionName has 1 to %d letters, digits and characters of _+=,.@-", dfs.MaxSessionName)
		}
		r.SessionName = value
	case "DurationSeconds":
		seconds, err := strconv.ParseInt(value, 10, 32)
		r.Duration = time.Duration(seconds) * time.Second
		longest := maxDuration
		if r.Action == AssumeRoleWithWebIdentity {
			longest = dfs.MaxProviderTTL // the NameNodes know the limit of the token's provider
		}
		if err != nil || r.Duration < minDuration || r.Duration > longest {
			return invalid("DurationSeconds is a number from %.0f to %.0f, not %.32q.", minDuration.Seconds(), longest.Seconds(), value)
		}
	case "Policy":
		r.Policy = textfile.TrimMark(value)
		return checkPolicy(r.Policy)
	case "WebIdentityToken":
		r.Token = strings.TrimSpace(textfile.TrimMark(value)) // SDKs send a file as it is
		if len(r.Token) > dfs.MaxJWT {
			return invalid("WebIdentityToken has %d bytes, and may have %d.", len(r.Token), dfs.MaxJWT)
		}
	}
	return nil
}

func checkPolicy(text string) error {
	if text == "" || len(text) > dfs.MaxSessionPolicy {
		return invalid("Policy has %d bytes, and must have 1 to %d.", len(text), dfs.MaxSessionPolicy)
	}
	if err := iam.CheckSessionPolicy(text); err != nil {
		return newError(http.StatusBadRequest, "MalformedPolicyDocument", "%s", dfs.MessageOf(err))
	}
	return nil
}
