package s3

import (
	"bytes"
	"errors"
	"fmt"
	"html"
	"testing"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/gateway"
	"github.com/dfs-go/dfs-go/test/testbed/gateways"
	"github.com/dfs-go/dfs-go/test/testbed/inproc"
	"github.com/dfs-go/dfs-go/test/testbed/memnet"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

func TestARequestCostsTheSameInALargeObject(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		const chunk = 1 << 10
		var meter memnet.Meter
		b := newBed(t, inproc.Config{}, func(config *gateway.Config) {
			meter.Network, config.Client.Network = config.Client.Network, &meter
		})
		cost := func(chunks int) map[string]int64 {
			key, content := fmt.Sprint("/box/", chunks), random(chunks*chunk)
			_, err := b.Operator.Upload(t.Context(), "/s3"+key, bytes.NewReader(content), client.UploadOptions{ChunkSize: chunk})
			check(t, err)
			get := func(ranges string, want []byte) {
				if got := b.want("206", "GET", key, nil, "Range", "bytes="+ranges).Body; !bytes.Equal(got, want) {
					t.Errorf("the bytes %s of %s are wrong", ranges, key)
				}
			}
			get("-10", content[len(content)-10:])
			get("5-", content[5:])
			if got := b.want("200", "GET", key, nil, "Range", "bytes=0-1", "If-Range", `"other"`).Body; !bytes.Equal(got, content) {
				t.Errorf("%s is not sent whole for another ETag", key)
			}
			at := len(content) / 2
			etag, upload := b.want("200", "HEAD", key, nil).Header.Get("ETag"), b.begin("/box/copy")
			var part string
			costs := map[string]int64{
				"a range":      meter.During(func() { get(fmt.Sprint(at, "-", at+chunk-1), content[at:at+chunk]) }),
				"not modified": meter.During(func() { b.want("304", "GET", key, nil, "If-None-Match", etag) }),
				"another ETag": meter.During(func() { b.want("412 PreconditionFailed", "GET", key, nil, "If-Match", "x") }),
				"a refused copy": meter.During(func() {
					b.want("412 PreconditionFailed", "PUT", "/box/copy", nil, "X-Amz-Copy-Source", key, "X-Amz-Copy-Source-If-Match", "x")
				}),
				"a copied part": meter.During(func() {
					ranges := fmt.Sprint("bytes=", at-1, "-", at+2*chunk-1)
					part = b.want("200", "PUT", upload+"&partNumber=1", nil, "X-Amz-Copy-Source", key, "X-Amz-Copy-Source-Range", ranges).Field("ETag")
				}),
			}
			b.want("200", "POST", upload, gateways.Completion(html.UnescapeString(part)))
			b.holds("/box/copy", content[at-1:at+2*chunk])
			source, bad := b.Operator.Layout(t.Context(), "/s3"+key)
			copied, worse := b.Operator.Layout(t.Context(), "/s3/box/copy")
			check(t, errors.Join(bad, worse))
			if copied.Chunks[1].ID != source.Chunks[chunks/2].ID {
				t.Errorf("a part of %s does not share its whole chunks", key)
			}
			return costs
		}
		small, large := cost(16), cost(300)
		for name := range small {
			if large[name] > 2*small[name] {
				t.Errorf("%s moves %d bytes in an object of 16 chunks, and %d in one of 300", name, small[name], large[name])
			}
		}
	})
}
