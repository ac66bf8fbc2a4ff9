package s3meta

import (
	"encoding/json"
	"encoding/xml"
	"net/netip"
	"strings"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

// Attributes of buckets and multipart uploads, besides dfs.AttrCORS and dfs.AttrLifecycle.
const (
	AttrCreated           = "s3-created"            // of a bucket or an upload; see dfs.FormatTime
	AttrRegion            = "s3-region"             // the location constraint that a bucket was created with
	AttrEncryption        = dfs.AttrEncryption      // of a bucket
	AttrTransitionMinimum = "s3-transition-minimum" // of a bucket: a non-default TransitionDefaultMinimumObjectSize
	AttrChecksumAlgorithm = "s3-checksum-algorithm" // of an upload
	AttrChecksumType      = "s3-checksum-type"      // of an upload
)

// IsBucketName tells whether a directory with this name is served as a bucket. As at Amazon, the name has 3 to 63
// lower-case letters, digits, dots and hyphens, begins and ends with a letter or a digit, and is no IPv4 address.
func IsBucketName(name string) bool {
	if len(name) < 3 || len(name) > 63 {
		return false
	}
	validEnds := strings.Trim(name, ".-") == name
	validCharacters := strings.Trim(name, "abcdefghijklmnopqrstuvwxyz0123456789.-") == ""
	if !validEnds || !validCharacters {
		return false
	}
	if strings.Count(name, ".") == 3 {
		_, err := netip.ParseAddr(name)
		return err != nil
	}
	return true
}

// IsNewBucketName tells whether a bucket may be created with this name. Besides passing IsBucketName, the name must
// be valid in a host name.
func IsNewBucketName(name string) bool {
	return IsBucketName(name) && !strings.Contains(name, "..") && !strings.Contains(name, ".-") && !strings.Contains(name, "-.")
}

// Limits of a lifecycle, as at Amazon. Its rules must also fit into an attribute.
const (
	MaxRules  = 1000
	MaxRuleID = 255 // bytes
)

// HasAction tells whether a lifecycle rule expires anything.
func HasAction(r dfs.LifecycleRule) bool {
	expiresCurrent := r.Days > 0 || r.Date > 0
	expiresNoncurrent := r.NoncurrentDays > 0 || r.NewerNoncurrentVersions > 0
	return expiresCurrent || expiresNoncurrent || r.UploadDays > 0 || r.ExpiredObjectDeleteMarker
}

// EncodeLifecycle returns the value of dfs.AttrLifecycle for the directory with this inode, or ""
// for no rules.
func EncodeLifecycle(inode uint64, rules []dfs.LifecycleRule) string {
	if len(rules) == 0 {
		return ""
	}
	text, _ := json.Marshal(dfs.NewLifecycle(inode, rules)) // strings and numbers cannot fail
	return string(text)
}

// CORS is S3's document, which is also the value of dfs.AttrCORS.
type CORS struct {
	XMLName xml.Name   `xml:"CORSConfiguration"`
	Rules   []CORSRule `xml:"CORSRule"`
	Other   []xml.Name `xml:",any"` // unknown elements
}

// CORSRule says what web pages from some origins may do.
type CORSRule struct {
	ID            string     `xml:",omitempty" json:"ID,omitempty"`
	Headers       []string   `xml:"AllowedHeader" json:"AllowedHeaders,omitempty"`
	Methods       []string   `xml:"AllowedMethod" json:"AllowedMethods"`
	Origins       []string   `xml:"AllowedOrigin" json:"AllowedOrigins"`
	Exposed       []string   `xml:"ExposeHeader" json:"ExposeHeaders,omitempty"`
	MaxAgeSeconds *int32     `json:"MaxAgeSeconds,omitempty"`
	Other         []xml.Name `xml:",any" json:"-"` // unknown elements
}

// IsToken tells whether text can be the name of a header.
func IsToken(text string) bool {
	forbidden := func(r rune) bool { return r <= ' ' || r > '~' || strings.ContainsRune(`"(),/:;<=>?@[\]{}`, r) }
	return text != "" && !strings.ContainsFunc(text, forbidden)
}

// EncodeCORS returns the value of dfs.AttrCORS.
func EncodeCORS(rules []CORSRule) string {
	text, _ := xml.Marshal(CORS{Rules: rules}) // strings and numbers cannot fail
	return string(text)
}

// DecodeCORS undoes EncodeCORS.
func DecodeCORS(text string) []CORSRule {
	var stored CORS
	if xml.Unmarshal([]byte(text), &stored) != nil {
		return nil
	}
	return stored.Rules
}
