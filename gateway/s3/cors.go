package s3

import (
	"errors"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/dfs-go/dfs-go/gateway/s3/internal/s3err"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/s3doc"
	"github.com/dfs-go/dfs-go/internal/s3meta"
)

// This file serves CORS, by which a bucket lets web pages of other origins use it: the bucket's rules, the browser's
// preflight request (OPTIONS), and the headers of ordinary responses.

var errNoCORS = s3err.New(http.StatusNotFound, "NoSuchCORSConfiguration", "The CORS configuration does not exist")

func (c *request) putBucketCors() error {
	var document s3meta.CORS
	if err := c.readXML(s3doc.MaxCORS, &document); err != nil {
		return err
	}
	if len(document.Other) > 0 {
		return s3err.ErrMalformedXML
	}
	if err := s3doc.CheckCORS(document.Rules); err != nil {
		return err
	}
	return c.bucket.configure(dfs.AttrCORS, s3meta.EncodeCORS(document.Rules))
}

func (c *request) getBucketCors() error {
	text, err := c.bucket.setting(dfs.AttrCORS, errNoCORS)
	if err != nil {
		return err
	}
	return c.out.replyXML(s3meta.CORS{Rules: s3meta.DecodeCORS(text)})
}

// corsRules returns the CORS rules of the bucket. If it has none, the result is one rule for Config.CORSOrigins, if
// that is set.
func (c *request) corsRules() ([]s3meta.CORSRule, error) {
	rules, err := c.storedCORSRules()
	if origins := c.protocol.config.CORSOrigins; origins != "" && meansNoRules(err) {
		return []s3meta.CORSRule{s3doc.AllowOrigins(strings.Split(origins, ","), s3doc.CORSMethods)}, nil
	}
	return rules, err
}

// meansNoRules tells whether reading CORS rules has failed because there are none, as for a missing bucket, and not
// because of a fault of the cluster.
func meansNoRules(err error) bool {
	return err != nil && s3err.From(err).Status < http.StatusInternalServerError
}

// storedCORSRules reads the bucket's rules with the gateway's own key, because a browser's preflight request has no
// key.
func (c *request) storedCORSRules() ([]s3meta.CORSRule, error) {
	if !s3meta.IsBucketName(c.bucket.name) {
		return nil, s3err.ErrInvalidBucketName.With("BucketName", c.bucket.name)
	}
	asGateway := c.bucket
	asGateway.user = c.protocol.gateway.Own
	text, err := asGateway.setting(dfs.AttrCORS, errNoCORS)
	return s3meta.DecodeCORS(text), err
}

// corsRequest is what a browser wants to do.
type corsRequest struct {
	origin, method string
	headers        []string // in lower case
}

func parseCORSRequest(h http.Header, method string) (corsRequest, error) {
	r := corsRequest{origin: h.Get("Origin"), method: method}
	if !slices.Contains(s3doc.CORSMethods, method) {
		return r, s3err.New(http.StatusBadRequest, "BadRequest", "Invalid Access-Control-Request-Method: "+method)
	}
	if list := strings.Join(h["Access-Control-Request-Headers"], ","); list != "" {
		for name := range strings.SplitSeq(list, ",") {
			if !s3meta.IsToken(strings.TrimSpace(name)) {
				return r, s3err.New(http.StatusBadRequest, "BadRequest", `Access-Control-Request-Headers "`+name+`" contains invalid character.`)
			}
			r.headers = append(r.headers, strings.ToLower(strings.TrimSpace(name)))
		}
	}
	return r, nil
}

// matchesWildcard tells whether a text matches a pattern that has at most one *.
func matchesWildcard(pattern, text string) bool {
	before, after, hasStar := strings.Cut(pattern, "*")
	if !hasStar {
		return pattern == text
	}
	rest, hasPrefix := strings.CutPrefix(text, before)
	return hasPrefix && strings.HasSuffix(rest, after)
}

// allowsHeaders tells whether a rule allows all of these request headers, whose names are in lower case.
func allowsHeaders(rule s3meta.CORSRule, names []string) bool {
	for _, name := range names {
		matches := func(pattern string) bool { return matchesWildcard(strings.ToLower(pattern), name) }
		if !slices.ContainsFunc(rule.Headers, matches) {
			return false
		}
	}
	return true
}

// grantOrigin gives the response the headers of the first rule that allows a request, and tells whether there is one.
func (out *response) grantOrigin(rules []s3meta.CORSRule, r corsRequest) bool {
	for _, rule := range rules {
		at := slices.IndexFunc(rule.Origins, func(pattern string) bool { return matchesWildcard(pattern, r.origin) })
		allowed := at >= 0 && slices.Contains(rule.Methods, r.method) && allowsHeaders(rule, r.headers)
		if !allowed {
			continue
		}
		if rule.Origins[at] == "*" {
			r.origin = "*"
		}
		if !slices.ContainsFunc(rule.Exposed, func(name string) bool { return name == "*" || strings.EqualFold(name, "ETag") }) {
			rule.Exposed = append(rule.Exposed, "ETag") // a web page needs the ETags of parts to complete an upload
		}
		out.set("Access-Control-Allow-Origin", r.origin)
		out.set("Access-Control-Allow-Credentials", strconv.FormatBool(r.origin != "*"))
		out.set("Access-Control-Allow-Methods", strings.Join(rule.Methods, ", "))
		out.set("Access-Control-Allow-Headers", strings.Join(r.headers, ", "))
		out.set("Access-Control-Expose-Headers", strings.Join(rule.Exposed, ", "))
		if rule.MaxAgeSeconds != nil {
			out.set("Access-Control-Max-Age", strconv.Itoa(int(*rule.MaxAgeSeconds)))
		}
		out.set("Vary", "Origin, Access-Control-Request-Headers, Access-Control-Request-Method")
		return true
	}
	return false
}

// expose lets a web page that may read the response also read one more of its headers.
func (out *response) expose(name string) {
	if exposed := out.Header()["Access-Control-Expose-Headers"]; exposed != nil {
		exposed[0] += ", " + name
	}
}

// allowOrigin adds the CORS headers to the response. It runs before the signature is verified, so that a web page
// can also read an error.
func (c *request) allowOrigin() error {
	if c.header.Get("Origin") == "" {
		return nil
	}
	method := c.header.Get("Access-Control-Request-Method")
	if method == "" {
		method = c.Request.Method
		if !slices.Contains(s3doc.CORSMethods, method) {
			return nil
		}
	}
	rules, err := c.corsRules()
	if meansNoRules(err) {
		return nil
	}
	if err != nil {
		return err
	}
	r, err := parseCORSRequest(c.header, method)
	if err == nil {
		c.out.grantOrigin(rules, r)
	}
	return err
}

// preflight serves OPTIONS, by which a browser asks whether it may send a request.
func (c *request) preflight() error {
	if c.header.Get("Origin") == "" {
		return s3err.New(http.StatusBadRequest, "BadRequest", "Insufficient information. Origin request header needed.")
	}
	r, err := parseCORSRequest(c.header, c.header.Get("Access-Control-Request-Method"))
	if err != nil {
		return err
	}
	forbidden := func(why string) s3err.Error {
		return s3err.New(http.StatusForbidden, "AccessForbidden", "CORSResponse: "+why).With("Method", r.method).With("ResourceType", c.resource())
	}
	switch rules, err := c.corsRules(); {
	case errors.Is(err, errNoCORS):
		return forbidden("CORS is not enabled for this bucket.").With("additionalMessage", "See 'dfs bucket cors', or the setting s3-cors-origins.")
	case err != nil:
		return err
	case !c.out.grantOrigin(rules, r):
		return forbidden("This CORS request is not allowed. This is usually because the evalution of Origin, request method / Access-Control-Request-Method or Access-Control-Request-Headers are not whitelisted by the resource's CORS spec.")
	}
	return nil
}
