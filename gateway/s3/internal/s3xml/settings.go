package s3xml

import (
	"encoding/xml"
	"fmt"
	"net/http"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/gateway/s3/internal/s3err"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/iam"
)

// These types mirror S3's XML documents for the settings of buckets and objects. A field Other collects unknown
// elements, which the handler then refuses; a field Ignored collects those that do no harm.

type OwnershipControls struct {
	XMLName xml.Name `xml:"OwnershipControls"`
	Rules   []struct {
		ObjectOwnership string
		Other           Unknown `xml:",any"`
	} `xml:"Rule"`
	Other Unknown `xml:",any"`
}

type PublicAccessBlock struct {
	XMLName xml.Name `xml:"PublicAccessBlockConfiguration"`
	iam.Block
	Other Unknown `xml:",any"`
}

type Versioning struct {
	XMLName   xml.Name `xml:"VersioningConfiguration"`
	Status    string   `xml:",omitempty"`
	MfaDelete string   `xml:",omitempty"`
	Other     Unknown  `xml:",any"`
}

type EncryptionConfiguration struct {
	XMLName xml.Name         `xml:"ServerSideEncryptionConfiguration"`
	Rules   []EncryptionRule `xml:"Rule"`
}

type EncryptionRule struct {
	Algorithm        string  `xml:"ApplyServerSideEncryptionByDefault>SSEAlgorithm"`
	KeyID            string  `xml:"ApplyServerSideEncryptionByDefault>KMSMasterKeyID,omitempty"`
	BucketKeyEnabled bool    // means something only with KMS
	Ignored          Unknown `xml:",any"`
}

type AccessControlPolicy struct {
	XMLName xml.Name `xml:"AccessControlPolicy"`
	Owner   account
	List    struct {
		Grants []struct {
			Grantee    account
			Permission string
			Other      Unknown `xml:",any"`
		} `xml:"Grant"`
		Other Unknown `xml:",any"`
	} `xml:"AccessControlList"`
	Other Unknown `xml:",any"`
}

// account is an owner or a grantee.
type account struct {
	ID, URI, EmailAddress string
	Ignored               Unknown `xml:",any"` // such as DisplayName
}

// LockModes maps the object lock modes of S3 to those of package client.
var LockModes = map[string]string{"GOVERNANCE": client.Governance, "COMPLIANCE": client.Compliance}

type LockConfiguration struct {
	XMLName           xml.Name `xml:"ObjectLockConfiguration"`
	ObjectLockEnabled string
	Rule              *LockRule
	Other             Unknown `xml:",any"`
}

type LockRule struct {
	DefaultRetention struct {
		Mode        string
		Days, Years *int
		Other       Unknown `xml:",any"`
	}
	Other Unknown `xml:",any"`
}

// Parse validates the rule and returns its default retention. A nil rule gives no retention.
func (r *LockRule) Parse() (out client.DefaultRetention, _ error) {
	if r == nil {
		return out, nil
	}
	given := &r.DefaultRetention
	out.Mode = LockModes[given.Mode]
	exactlyOnePeriod := (given.Days == nil) != (given.Years == nil)
	hasUnknown := len(r.Other) > 0 || len(given.Other) > 0
	if out.Mode == "" || !exactlyOnePeriod || hasUnknown {
		return out, s3err.ErrMalformedXML
	}
	var period, limit int // both in days, or both in years
	if given.Days != nil {
		out.Days = *given.Days
		period, limit = out.Days, dfs.MaxRetentionDays
	} else {
		out.Years = *given.Years
		period, limit = out.Years, dfs.MaxRetentionDays/365
	}
	if period < 1 || period > limit {
		message := fmt.Sprintf("The default retention period must be an integer from 1 to %d.", limit)
		return out, s3err.New(http.StatusBadRequest, "InvalidRetentionPeriod", message)
	}
	return out, nil
}

type Retention struct {
	XMLName         xml.Name `xml:"Retention"`
	Mode            string
	RetainUntilDate *Timestamp
	Other           Unknown `xml:",any"`
}

type LegalHold struct {
	XMLName xml.Name `xml:"LegalHold"`
	Status  string
	Other   Unknown `xml:",any"`
}
