package s3

import (
	"fmt"
	"math/rand/v2"
	"net/url"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/test/testbed/gateways"
	"github.com/dfs-go/dfs-go/test/testbed/inproc"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

func seeded(t *testing.T) *rand.Rand {
	seed := rand.Uint64()
	t.Log("seed", seed)
	return rand.New(rand.NewPCG(seed, 0))
}

// listAll returns keys and common prefixes as pages of a size give them.
func (c *caller) listAll(second bool, prefix, delimiter, after string, size int) (all []string) {
	c.t.Helper()
	query := url.Values{"prefix": {prefix}, "delimiter": {delimiter}, "max-keys": {fmt.Sprint(size)}, "marker": {after}}
	if second {
		query = url.Values{"prefix": {prefix}, "delimiter": {delimiter}, "max-keys": {fmt.Sprint(size)}, "start-after": {after}, "list-type": {"2"}}
	}
	for {
		page, err := c.want("200", "GET", "/box?"+query.Encode(), nil).Listing()
		check(c.t, err)
		found := slices.Concat(page.Keys, page.Prefixes)
		if !slices.IsSorted(page.Keys) || !slices.IsSorted(page.Prefixes) || len(found) > size || page.IsTruncated && len(found) < size {
			c.t.Fatalf("%v: %+v", query, page)
		}
		slices.Sort(found)
		if all = append(all, found...); !page.IsTruncated {
			return all
		}
		if second {
			query.Set("continuation-token", page.NextContinuationToken)
		} else {
			query.Set("marker", page.NextMarker)
		}
	}
}

// Until seaweedfs/seaweedfs PR 7938, siblings were skipped at a delimiter.
func TestListingsAgainstASortedModel(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		b, random := newBed(t, inproc.Config{}), seeded(t)
		var keys []string
		for c := byte(0x20); c <= 0x7e; c++ { // each byte behind the name of a directory, and of a file
			if c != '/' {
				keys = append(keys, fmt.Sprintf("d%c", c), fmt.Sprintf("d/e%c/f", c))
			}
		}
		keys = append(keys, "d/", "d/e/f", "d/e/g/", "d/e/g/h", "a", "a-b/c", "a.txt", "z/y/x/w", "-", ".m", ".n/o", "é/ü")
		check(t, each(len(keys), func(i int) error { return b.Do(t.Context(), "PUT", gateways.Escape("/box/"+keys[i]), nil).Err }))
		b.part(b.begin("/box/unseen"), 1, nil)
		slices.Sort(keys)
		cut := func() string {
			key := []rune(keys[random.IntN(len(keys))])
			return string(key[:random.IntN(len(key)+1)])
		}
		for round := range 120 {
			prefix, after, delimiter, size := "", "", []string{"", "/", "/", "e", "/f"}[round%5], 1+random.IntN(1<<random.IntN(10))
			if round >= 10 {
				prefix, after = cut(), []string{"", cut()}[random.IntN(2)]
			}
			var want []string
			for _, key := range keys {
				rest, ok := strings.CutPrefix(key, prefix)
				if before, _, found := strings.Cut(rest, delimiter); found && delimiter != "" {
					key = prefix + before + delimiter
				}
				if ok && key > after {
					want = append(want, key)
				}
			}
			if got := b.listAll(round%2 == 0, prefix, delimiter, after, size); !slices.Equal(got, slices.Compact(want)) {
				t.Fatalf("prefix %q, delimiter %q, after %q, pages of %d:\n%q; want\n%q", prefix, delimiter, after, size, got, want)
			}
		}
	})
}

// In seaweedfs/seaweedfs#10779 a cleaner of empty folders lost an acknowledged PUT.
func TestStormOfPutsAndDeletes(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		b := newBed(t, inproc.Config{})
		callers := []*caller{b.caller, newCaller(t, b.gateway(), b.Name, b.S3.Key)}
		keys := []string{"/box/p/q/a", "/box/p/q/b", "/box/p/c"}
		var history gateways.History
		var all sync.WaitGroup
		for id := range 6 {
			c, random := callers[id%2], seeded(t)
			all.Go(func() {
				for step := range 100 {
					key, value, began := keys[random.IntN(len(keys))], "", time.Now()
					method := []string{"PUT", "DELETE", "GET"}[random.IntN(3)]
					if method == "PUT" {
						value = fmt.Sprint(id, "-", step)
					}
					switch a := c.Do(t.Context(), method, key, []byte(value)); method + " " + a.Result() {
					case "PUT 200", "DELETE 204":
						history.Wrote(key, value, began, true)
					case "GET 200":
						history.Read(key, string(a.Body), began)
					case "GET 404 NoSuchKey":
						history.Read(key, "", began)
					default:
						t.Errorf("%s %s: %s", method, key, a)
					}
				}
			})
		}
		all.Wait()
		check(t, history.Check())
		for _, key := range keys {
			b.want("204", "DELETE", key, nil)
		}
		if left := b.keys("/box?delimiter=/"); len(left) > 0 {
			t.Errorf("%q is left", left)
		}
	})
}
