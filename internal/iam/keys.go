package iam

import (
	"cmp"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

// This file maps each condition key of a policy to a function that reads its values from a Request. Each reader
// tells an absent value (nil, true) from an unknown one (known is false); doc.go explains the difference.

// reader returns the values that a condition key has in a request, and whether they are known.
type reader func(*Request, condition) (values []string, known bool)

type conditionKey struct {
	dialect dialect // the earliest that has the key
	read    reader
}

// findKey returns the condition key with a name, which must be in lower case.
func findKey(name string) (key conditionKey, found bool) {
	if isClaim(name) {
		return conditionKey{withClaims, readClaim}, true
	}
	key, found = keys[name]
	return key, found
}

// keys are the condition keys other than claims, in lower case.
var keys = map[string]conditionKey{
	"aws:username":        {basic, readPrincipal},
	"aws:userid":          {basic, readPrincipal},
	"aws:principalarn":    {full, readPrincipal},
	"aws:principaltype":   {full, readPrincipal},
	"aws:sourceip":        {basic, required(Address)},
	"aws:securetransport": {basic, required(Secure)},
	"aws:currenttime":     {full, required(Time)},
	"aws:epochtime":       {full, required(Time)},
	"s3:tlsversion":       {full, readTLSVersion},
	"s3:prefix":           {basic, readListing},
	"s3:delimiter":        {basic, readListing},
	"s3:versionid":        {full, readVersion},

	"s3:existingobjecttag/":      {basic, readExistingTag},
	"s3:requestobjecttag/":       {basic, readNewTags},
	"s3:requestobjecttagkeys":    {full, readNewTags},
	"s3:objectcreationoperation": {full, readCreation},

	"s3:object-lock-mode":                     {full, readLock},
	"s3:object-lock-legal-hold":               {full, readLock},
	"s3:object-lock-retain-until-date":        {full, readLock},
	"s3:object-lock-remaining-retention-days": {full, readLock},

	"s3:x-amz-acl":                {basic, readACL},
	"s3:x-amz-grant-full-control": {basic, readACL},
	"s3:x-amz-grant-read":         {basic, readACL},
	"s3:x-amz-grant-read-acp":     {basic, readACL},
	"s3:x-amz-grant-write":        {basic, readACL},
	"s3:x-amz-grant-write-acp":    {basic, readACL},

	"aws:referer":                     {basic, readHeader},
	"s3:x-amz-copy-source":            {basic, readHeader},
	"s3:x-amz-metadata-directive":     {basic, readHeader},
	"s3:x-amz-server-side-encryption": {basic, readHeader},
	"s3:x-amz-storage-class":          {basic, readHeader},

	"aws:useragent":                      {full, readNewerFact},
	"s3:authtype":                        {full, readNewerFact},
	"s3:signatureversion":                {full, readNewerFact},
	"s3:signatureage":                    {full, readNewerFact},
	"s3:max-keys":                        {full, readNewerFact},
	"s3:locationconstraint":              {full, readNewerFact},
	"s3:if-match":                        {full, readNewerFact},
	"s3:if-none-match":                   {full, readNewerFact},
	"s3:x-amz-content-sha256":            {full, readNewerFact},
	"s3:x-amz-object-ownership":          {full, readNewerFact},
	"s3:x-amz-website-redirect-location": {full, readNewerFact},

	// The gateway refuses these two headers, so they are always absent.
	"s3:x-amz-server-side-encryption-aws-kms-key-id":     {full, readHeader},
	"s3:x-amz-server-side-encryption-customer-algorithm": {full, readHeader},
}

// single returns a list of one value, or nil if the value is absent.
func single(value string, present bool) []string {
	if !present {
		return nil
	}
	return []string{value}
}

// required returns the reader of a fact that every request has. If the Context lacks it, it is unknown, not absent.
func required(name string) reader {
	return func(r *Request, _ condition) ([]string, bool) {
		values := single(lookUp(string(r.Context), name))
		return values, values != nil
	}
}

func readPrincipal(r *Request, c condition) ([]string, bool) {
	hasKey := r.Principal != ""
	switch {
	case c.key == "aws:principalarn":
		return single("arn:aws:iam:::user/"+r.Principal, hasKey), true
	case c.key != "aws:principaltype": // aws:username or aws:userid
		return single(r.Principal, hasKey), true
	case hasKey:
		return []string{"User"}, true
	}
	return []string{"Anonymous"}, true
}

// readTLSVersion reads s3:TlsVersion, which is absent without TLS. If the gateway has not sent the version, it assumes
// the lowest that any listener accepts.
func readTLSVersion(r *Request, _ condition) ([]string, bool) {
	secure := r.Context.Get(Secure)
	version := cmp.Or(r.Context.Get(TLSVersion), "1.2")
	known := secure != ""
	return single(version, secure == "true"), known
}

// readListing reads s3:prefix or s3:delimiter.
func readListing(r *Request, c condition) ([]string, bool) {
	value := r.Prefix
	if c.key == "s3:delimiter" {
		value = r.Delimiter
	}
	if !r.Listing {
		knownAbsent := r.hasAction() && !Lists(r.Action)
		return nil, knownAbsent
	}
	// An empty prefix or delimiter equals "" for most operators, but counts as absent for Null.
	present := value != "" || c.operator != "Null"
	return single(value, present), true
}

// readVersion reads s3:VersionId. Only the actions on versions, such as s3:GetObjectVersion, have one.
func readVersion(r *Request, _ condition) ([]string, bool) {
	if !strings.Contains(r.Action, "ObjectVersion") {
		return nil, r.hasAction()
	}
	known := r.Version != 0
	return []string{r.Version.String()}, known
}

func readExistingTag(r *Request, c condition) ([]string, bool) {
	if r.Tags == nil {
		return nil, false
	}
	return single(lookUp(*r.Tags, c.tag)), true
}

// hasAction tells whether the request names an action. If it does not, keys that depend on the action are unknown.
func (r *Request) hasAction() bool { return r.Action != "" }

// isS3 tells whether the request is an S3 operation whose headers are all in its Context.
func (r *Request) isS3() bool { return r.Context.Get(Operation) != "" }

// knownNotToSet tells whether the request comes from outside S3, and is known to set no tags (for the action
// PutObjectTagging) or no ACL (for PutObjectACL).
func (r *Request) knownNotToSet(action string) bool {
	if !r.Context.OutsideS3() || !r.hasAction() {
		return false
	}
	sets := r.Action == action || r.Action == Versioned(action) || r.Brings == action
	return !sets
}

// readNewTags reads the tags that a request sets: the value of the tag c.tag or, without one, the names of all tags.
func readNewTags(r *Request, c condition) (values []string, known bool) {
	tags := cmp.Or(r.NewTags, r.Context.Get("x-amz-tagging"))
	known = r.NewTags != "" || r.isS3() || r.knownNotToSet(PutObjectTagging)
	if c.tag != "" {
		return single(lookUp(tags, c.tag)), known
	}
	for pair := range strings.SplitSeq(tags, "&") {
		name, _, _ := strings.Cut(pair, "=")
		name, _ = url.QueryUnescape(name) // a malformed one is no tag
		if name != "" {
			values = append(values, name)
		}
	}
	return values, known
}

// readACL reads x-amz-acl or an x-amz-grant header. Outside S3 the header is known to be absent only if the request
// can set no ACL, neither of an object nor of a bucket.
func readACL(r *Request, c condition) ([]string, bool) {
	values, _ := readHeader(r, c)
	if r.isS3() {
		return values, true
	}
	maySetBucketACL := OnBucket(r.Action) && !Lists(r.Action)
	known := r.knownNotToSet(PutObjectACL) && !maySetBucketACL
	return values, known
}

// readHeader reads the fact that is named like the key: x-amz-acl for s3:x-amz-acl. The value is known for an S3
// operation, and known to be absent for a request from outside S3. A request without an address does not count as
// the latter, because it may be an S3 request that came through a gateway that is not trusted.
func readHeader(r *Request, c condition) ([]string, bool) {
	_, name, _ := strings.Cut(c.key, ":")
	values := single(lookUp(string(r.Context), name))
	if r.isS3() {
		return values, true
	}
	surelyOutsideS3 := r.Context.OutsideS3() && r.Context.Get(Address) != ""
	known := surelyOutsideS3 && r.hasAction() && r.Action != CreateBucket
	return values, known
}

// readNewerFact is readHeader for the facts that gateways send from 0.7.0 on. Through an older gateway, which sends
// no Revision, they are unknown.
func readNewerFact(r *Request, c condition) ([]string, bool) {
	values, known := readHeader(r, c)
	if !known {
		return values, false
	}
	throughOlderGateway := !r.Context.OutsideS3() && r.Context.Get(Revision) == ""
	return values, !throughOlderGateway
}

// readCreation reads s3:ObjectCreationOperation. Of the steps of a multipart upload, only the completion creates an
// object.
func readCreation(r *Request, _ condition) ([]string, bool) {
	operation := r.Context.Get(Operation)
	creates := !slices.Contains(multipartSteps, operation) || operation == "CompleteMultipartUpload"
	isWrite := r.Action == PutObject || r.Brings == PutObjectTagging // only a write has the key
	known := operation != "" || r.Context.OutsideS3()
	return single(strconv.FormatBool(creates), isWrite), known
}

// readLock reads the s3:object-lock keys from the lock that the request would set. Remaining days are rounded up.
func readLock(r *Request, c condition) ([]string, bool) {
	if r.Lock == nil {
		return nil, r.hasAction()
	}
	retained := r.Lock.Mode != ""
	until := r.Lock.Until / 1000 // Unix seconds
	switch c.key {
	case "s3:object-lock-mode":
		return single(strings.ToUpper(r.Lock.Mode), retained), true
	case "s3:object-lock-retain-until-date":
		return single(dfs.FormatTime(time.Unix(until, 0)), retained), true
	case "s3:object-lock-legal-hold":
		if r.Lock.Hold {
			return []string{"ON"}, true
		}
		return single("OFF", r.Action == "s3:PutObjectLegalHold"), true
	}
	// What is left is s3:object-lock-remaining-retention-days.
	const day = 24 * 60 * 60
	now, err := strconv.ParseInt(r.Context.Get(Time), 10, 64)
	days := (until - now + day - 1) / day
	known := !retained || err == nil // without a retention, the current time does not matter
	return single(strconv.FormatInt(days, 10), retained), known
}

// multipartSteps are the operations of a multipart upload. The one that begins it must stay first.
var multipartSteps = []string{"CreateMultipartUpload", "UploadPart", "UploadPartCopy", "CompleteMultipartUpload", "AbortMultipartUpload", "ListParts"}

// evaluatedElsewhere tells whether the request is one step of an S3 upload, and the condition is about another step.
// The object lock is checked at the commit, and tags and most x-amz headers at CreateMultipartUpload. For example,
// UploadPart has no x-amz-acl, so a policy that demands this header must not refuse the parts.
func (c condition) evaluatedElsewhere(r *Request) bool {
	operation := r.Context.Get(Operation)
	isUpload := r.Action == PutObject || r.Action == PutObjectTagging || r.Brings == PutObjectACL
	isLaterStep := slices.Index(multipartSteps, operation) > 0 // after CreateMultipartUpload
	switch {
	case operation == "" || !isUpload:
		return false
	case strings.HasPrefix(c.key, "s3:object-lock-"):
		return r.Lock == nil
	case strings.HasPrefix(c.key, "s3:requestobjecttag"):
		return isLaterStep && r.NewTags == ""
	case c.key == "s3:x-amz-copy-source", c.key == "s3:x-amz-content-sha256": // each step has its own
		return false
	}
	return isLaterStep && strings.HasPrefix(c.key, "s3:x-amz-")
}
