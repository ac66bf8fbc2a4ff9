package iam

import (
	"net/netip"
	"slices"
	"strings"
)

// condition compares one fact of a request with some values, of which one must match.
type condition struct {
	operator string // in its positive form, without IfExists
	negated  bool
	ifExists bool
	key      string // in lower case, up to the slash before the name of a tag
	tag      string
	values   []string
	networks []netip.Prefix // of IpAddress
}

// operators has the positive form of each.
var operators = map[string]string{
	"StringEquals": "StringEquals", "StringNotEquals": "StringEquals",
	"StringEqualsIgnoreCase": "StringEqualsIgnoreCase", "StringNotEqualsIgnoreCase": "StringEqualsIgnoreCase",
	"StringLike": "StringLike", "StringNotLike": "StringLike",
	"IpAddress": "IpAddress", "NotIpAddress": "IpAddress",
	"Bool": "Bool", "Null": "Null",
}

func parseCondition(operator, key string, values []string) (c condition, err error) {
	base, ifExists := strings.CutSuffix(operator, "IfExists")
	c = condition{operator: operators[base], negated: operators[base] != base, ifExists: ifExists, values: values}
	name, tag, tagged := strings.Cut(key, "/")
	if c.key, c.tag = foldASCII(name), tag; tagged {
		c.key += "/"
	}
	if c.operator == "" || c.operator == "Null" && ifExists {
		return c, malformed("the condition operator %.60q is not supported", operator)
	}
	if !c.supported() {
		return c, malformed("the condition key %.160q is not supported", key)
	}
	for i, value := range values {
		switch c.operator {
		case "Bool", "Null":
			if values[i] = foldASCII(value); values[i] != "true" && values[i] != "false" {
				return c, malformed("%s takes true or false, not %.60q", operator, value)
			}
		case "IpAddress":
			network, err := netip.ParsePrefix(value)
			if address, bad := netip.ParseAddr(value); bad == nil {
				network, err = address.Prefix(address.BitLen())
			}
			if err != nil || c.key != "aws:sourceip" {
				return c, malformed("%s compares aws:SourceIp with addresses or networks, not %.60s with %.60q", operator, key, value)
			}
			c.networks = append(c.networks, network)
		default:
			if values[i], err = checkVariables(value); err != nil {
				return c, err
			}
		}
	}
	return c, nil
}

func (c condition) supported() bool {
	switch c.key {
	case "aws:username", "aws:userid", "aws:sourceip", "aws:securetransport", "aws:referer", "s3:prefix", "s3:delimiter":
		return true
	case "s3:existingobjecttag/", "s3:requestobjecttag/":
		return c.tag != ""
	}
	return strings.HasPrefix(c.key, "s3:x-amz-") && c.key != "s3:x-amz-tagging" && slices.Contains(Headers, c.key[len("s3:"):])
}

// fact returns what the condition asks for, whether the request has it, and whether that is known.
func (c condition) fact(r *Request) (value string, present, known bool) {
	switch c.key {
	case "aws:username", "aws:userid":
		return r.Principal, r.Principal != "", true
	case "aws:sourceip":
		value, present = lookUp(string(r.Context), Address)
		return value, present, present
	case "aws:securetransport":
		value, present = lookUp(string(r.Context), Secure)
		return value, present, present
	case "s3:prefix", "s3:delimiter":
		if value = r.Prefix; c.key == "s3:delimiter" {
			value = r.Delimiter
		}
		// An empty one equals "", and is null.
		return value, r.Listing && (value != "" || c.operator != "Null"), r.Listing || r.Action != "" && !Lists(r.Action)
	case "s3:existingobjecttag/":
		if r.Tags != nil {
			value, present = lookUp(*r.Tags, c.tag)
		}
		return value, present, r.Tags != nil
	case "s3:requestobjecttag/":
		if r.NewTags != "" {
			value, present = lookUp(r.NewTags, c.tag)
			return value, present, true
		}
		value, present = lookUp(r.Context.Get("x-amz-tagging"), c.tag)
	default:
		_, header, _ := strings.Cut(c.key, ":")
		value, present = lookUp(string(r.Context), header)
	}
	return value, present, r.Context.Get(Operation) != ""
}

// judgedEarlier tells whether the condition is about a header that only the beginning of a multipart
// upload has, and the request a later step of one.
func (c condition) judgedEarlier(r *Request) bool {
	ofBeginning := strings.HasPrefix(c.key, "s3:x-amz-") && c.key != "s3:x-amz-copy-source" || c.key == "s3:requestobjecttag/" && r.NewTags == ""
	return ofBeginning && (r.Action == PutObject || r.Action == PutObjectTagging) &&
		slices.Contains([]string{"UploadPart", "UploadPartCopy", "CompleteMultipartUpload", "AbortMultipartUpload", "ListParts"}, r.Context.Get(Operation))
}

func (c condition) test(r *Request) (holds, known bool) {
	value, present, known := c.fact(r)
	switch {
	case !known:
		return false, false
	case c.operator == "Null":
		return slices.Contains(c.values, "true") && !present || slices.Contains(c.values, "false") && present, true
	case !present:
		return c.negated || c.ifExists, true
	case c.operator == "IpAddress":
		address, err := netip.ParseAddr(value)
		address = address.Unmap().WithZone("")
		return c.negated != slices.ContainsFunc(c.networks, func(n netip.Prefix) bool { return n.Contains(address) }), err == nil
	}
	return c.negated != slices.ContainsFunc(c.values, func(want string) bool {
		want, ok := expand(want, r.Principal)
		switch c.operator {
		case "StringLike":
			return ok && like(want, value)
		case "StringEqualsIgnoreCase":
			return ok && foldASCII(want) == foldASCII(value)
		}
		return ok && want == value
	}), true
}

// foldASCII does not depend on the version of Unicode that this program knows.
func foldASCII(text string) string {
	return strings.Map(func(r rune) rune {
		if 'A' <= r && r <= 'Z' {
			return r + 'a' - 'A'
		}
		return r
	}, text)
}

// narrows tells whether the condition keeps the public out, by naming networks or users.
func (c condition) narrows() bool {
	if c.negated || c.ifExists {
		return false
	}
	if c.operator == "IpAddress" {
		return !slices.ContainsFunc(c.networks, func(n netip.Prefix) bool { return n.Bits() < n.Addr().BitLen()/4 })
	}
	return c.operator == "StringEquals" && (c.key == "aws:username" || c.key == "aws:userid") && !slices.Contains(c.values, username)
}
