package dfs

import (
	"cmp"
	"fmt"
	"net/netip"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"
)

// Bounds of identity providers and temporary credentials; sizes are in bytes.
const (
	MaxJWT            = 16 << 10
	MaxSessionPolicy  = 2 << 10
	MaxSessionName    = 64
	MaxProviderName   = 24
	MaxProviderText   = 512      // an issuer, a client ID, an audience, a scope, or the name of a claim
	MaxProviderFile   = 64 << 10 // its CA certificates, or its signing keys
	MaxProviderScopes = 16
	MaxClientSecret   = 4 << 10
	MaxClaimValue     = 512 // a subject, a user's name, a group, or a pattern for subjects

	MaxProviderTTL = 90 * 24 * time.Hour
)

// TemporaryID identifies a temporary credential. It is never 0.
type TemporaryID uint64

const temporaryPrefix = "ASIA" // S3 tools recognize temporary credentials by it

// String returns the access key ID, which is also a valid KeyID.
func (id TemporaryID) String() string { return fmt.Sprintf("%s%016X", temporaryPrefix, uint64(id)) }

// ParseTemporaryID reads what String writes, and returns 0 for any other text.
func ParseTemporaryID(text string) TemporaryID {
	digits, found := strings.CutPrefix(text, temporaryPrefix)
	if !found || len(digits) != 16 || strings.ContainsAny(digits, "abcdef") {
		return 0
	}
	id, err := strconv.ParseUint(digits, 16, 64)
	if err != nil {
		return 0
	}
	return TemporaryID(id)
}

// IsTemporaryID tells whether an access key ID has the form of a temporary credential's.
func IsTemporaryID(text string) bool { return ParseTemporaryID(text) != 0 }

// ProviderSettings is an OpenID Connect provider without its client secret and its rules.
type ProviderSettings struct {
	Name          string   `json:"name" dfs:"required"`
	Issuer        string   `json:"issuer" dfs:"required"`
	ClientID      string   `json:"client_id,omitempty"` // set if people sign in; excludes Audience
	Audience      string   `json:"audience,omitempty"`  // set if workloads bring their tokens
	CA            string   `json:"ca,omitempty"`        // PEM, trusted in place of the system's certificates
	JWKS          string   `json:"jwks,omitempty"`      // its signing keys; nothing is fetched then
	Scopes        []string `json:"scopes,omitempty" dfs:"max=16"`
	NameClaim     string   `json:"name_claim,omitempty"`      // the claim from which the user's key is named
	GroupsClaim   string   `json:"groups_claim,omitempty"`    // the claim that lists the user's groups
	MaxTTLSeconds int64    `json:"max_ttl_seconds,omitempty"` // the longest life of a credential
	TrustEmail    bool     `json:"trust_email,omitempty"`     // accept an email address without email_verified
}

// TokenAudience returns what the claim aud of its tokens must contain.
func (p *ProviderSettings) TokenAudience() string { return cmp.Or(p.ClientID, p.Audience) }

// MaxTTL returns how long a credential of its users may last.
func (p *ProviderSettings) MaxTTL() time.Duration {
	return time.Duration(p.MaxTTLSeconds) * time.Second
}

// SetDefaults fills in the claims and the longest life of a credential.
func (p *ProviderSettings) SetDefaults() {
	if p.ClientID != "" {
		p.NameClaim = cmp.Or(p.NameClaim, "preferred_username")
	}
	p.NameClaim = cmp.Or(p.NameClaim, "sub")
	p.GroupsClaim = cmp.Or(p.GroupsClaim, "groups")
	p.MaxTTLSeconds = cmp.Or(p.MaxTTLSeconds, 12*60*60) // 12 hours
}

// Check validates all but the content of CA and JWKS. Errors: Invalid, TooLarge.
func (p *ProviderSettings) Check() error {
	if err := CheckProviderName(p.Name); err != nil {
		return err
	}
	for _, text := range append([]string{p.Issuer, p.ClientID, p.Audience, p.NameClaim, p.GroupsClaim}, p.Scopes...) {
		if !isPlainText(text, MaxProviderText) {
			return Errorf(Invalid, "%.40q cannot be a setting of a provider: at most %d bytes without control characters are allowed", text, MaxProviderText)
		}
	}
	isBadScope := func(scope string) bool { return scope == "" || strings.Contains(scope, " ") }
	switch {
	case (p.ClientID == "") == (p.Audience == ""): // both or neither
		return Errorf(Invalid, "a provider needs either a client ID, for people, or an audience, for workloads")
	case p.ClientID != "" && p.JWKS != "":
		return Errorf(Invalid, "a provider with a client ID is asked for its signing keys; a file of keys is for one with an audience")
	case len(p.CA) > MaxProviderFile, len(p.JWKS) > MaxProviderFile:
		return Errorf(TooLarge, "the CA certificates and the signing keys of a provider have at most %d bytes each", MaxProviderFile)
	case len(p.Scopes) > MaxProviderScopes, slices.ContainsFunc(p.Scopes, isBadScope):
		return Errorf(Invalid, "a provider has at most %d scopes, each a single word", MaxProviderScopes)
	case p.MaxTTLSeconds < 1, p.MaxTTLSeconds > int64(MaxProviderTTL/time.Second):
		return Errorf(Invalid, "the longest life of a credential must be between a second and 90 days")
	case p.JWKS != "" && p.Issuer != "":
		return nil // nothing is fetched from the issuer, so it need not be a URL
	}
	return checkPlainURL("the issuer", p.Issuer)
}

// CheckProviderName accepts a short KeyID without dots. A user's key is named PROVIDER.NAME, which a dot in the
// provider's name would make ambiguous.
func CheckProviderName(name string) error {
	if _, err := ParseKeyID(name); err != nil || len(name) > MaxProviderName || strings.Contains(name, ".") {
		return Errorf(Invalid, "%.40q is not the name of a provider: 1 to %d letters, digits, '_' or '-' are needed, beginning with a letter or digit", name, MaxProviderName)
	}
	return nil
}

// CheckClaimValue validates the value of a claim that is to be stored, or a text that claims are compared with. The
// argument what names the value in the message. Errors: Invalid.
func CheckClaimValue(what, value string) error {
	if value == "" || !isPlainText(value, MaxClaimValue) {
		return Errorf(Invalid, "%s must be 1 to %d bytes of text without control characters", what, MaxClaimValue)
	}
	return nil
}

// CheckSessionName validates the name of an STS session, which may be empty. Errors: Invalid.
func CheckSessionName(name string) error {
	if !isPlainText(name, MaxSessionName) {
		return Errorf(Invalid, "the name of a session has at most %d bytes, and no control characters", MaxSessionName)
	}
	return nil
}

// isPlainText tells whether text is at most limit bytes of UTF-8 without control characters.
func isPlainText(text string, limit int) bool {
	return len(text) <= limit && utf8.ValidString(text) && !strings.ContainsFunc(text, unicode.IsControl)
}

// ParseDashboardURL returns the address at which browsers reach the dashboard, without a slash
// at its end. Errors: Invalid.
func ParseDashboardURL(text string) (string, error) {
	return strings.TrimRight(text, "/"), checkPlainURL("the URL of the dashboard", text)
}

// checkPlainURL accepts a protected URL without user, query and fragment. The argument what names it in the message.
func checkPlainURL(what, text string) error {
	u, err := url.Parse(text)
	isPlain := err == nil && u.User == nil && !strings.ContainsAny(text, "?#")
	if !isPlain || len(text) > MaxProviderText || !IsProtectedURL(u) {
		return Errorf(Invalid, "%s must begin with https:// (http:// only for a loopback address), and have no user, query or fragment: %.80q", what, text)
	}
	return nil
}

// IsProtectedURL tells whether a URL is of HTTPS, or of HTTP on loopback.
func IsProtectedURL(u *url.URL) bool {
	address, _ := netip.ParseAddr(u.Hostname()) // a name gives the zero address
	loopback := address.IsLoopback() || u.Hostname() == "localhost"
	if u.Scheme == "http" {
		return loopback
	}
	return u.Scheme == "https" && u.Hostname() != ""
}

// ProviderRule gives grants to the users of a provider who are in a group, or whose subject matches
// a pattern, in which * stands for any text.
type ProviderRule struct {
	Group   string   `json:"group,omitempty"`
	Subject string   `json:"subject,omitempty"`
	Grants  []string `json:"grants" dfs:"max=64"` // {user} in a path is the name of the user's key
}

// FederatedUser says which person or workload a key stands for. It is never changed, only replaced.
type FederatedUser struct {
	Provider string   `json:"provider"`
	Issuer   string   `json:"issuer"`
	Subject  string   `json:"sub"`
	Groups   []string `json:"groups,omitempty" dfs:"max=256"` // at the last login; only those that a rule names
	UserDetails
}

// UserDetails is what a FederatedUser has from feature level 9 on.
type UserDetails struct {
	Workload      bool      `json:"workload,omitempty"` // each of its credentials has the groups of its own token
	Name          string    `json:"name,omitempty"`     // of a person; Name and Email are only for display
	Email         string    `json:"email,omitempty"`
	EmailVerified bool      `json:"email_verified,omitempty"`
	LastLogin     time.Time `json:"last_login,omitzero"`
}

// MillisOf returns the Unix milliseconds of a time, and 0 for the zero time.
func MillisOf(t time.Time) int64 {
	if t.IsZero() {
		return 0
	}
	return t.UnixMilli()
}

// TimeOfMillis undoes MillisOf.
func TimeOfMillis(ms int64) time.Time {
	if ms == 0 {
		return time.Time{}
	}
	return time.UnixMilli(ms).UTC()
}
