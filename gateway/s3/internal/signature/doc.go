// Package signature verifies who has signed an S3 request: Versions 4 and 2, in a header, a URL or
// a POST form, and the chunks of a streamed body. Start with Request.
package signature
