package files

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/cmd/internal/cli/subcommand"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

func numbers(count int) (all []int) {
	for i := range count {
		all = append(all, i)
	}
	return all
}

func filesOf(size int64) lookup[int] {
	return func(context.Context, int) (client.Entry, error) {
		return client.Entry{Type: client.TypeFile, Size: size}, nil
	}
}

func TestFilesInFlightAreBoundedByTheirSize(t *testing.T) {
	for size, want := range map[int64]int{0: filesAtOnce, 100 << 10: filesAtOnce, 1 << 20: 8, 5 << 20: 1, 1 << 40: 1} {
		synctest.Test(t, func(t *testing.T) {
			var mu sync.Mutex
			var now, most int
			count := func(by int) {
				mu.Lock()
				defer mu.Unlock()
				now += by
				most = max(most, now)
			}
			err := together(t.Context(), &bulk{r: new(subcommand.Run), transfers: true}, numbers(200), filesOf(size), func(*subcommand.Run, int) error {
				count(1)
				defer count(-1)
				time.Sleep(time.Second)
				return nil
			})
			if err != nil || most != want {
				t.Errorf("%d files of %d bytes are in flight, want %d: %v", most, size, want, err)
			}
		})
	}
}

func TestOutputKeepsTheOrderOfTheArguments(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var got, want bytes.Buffer
		work := func(r *subcommand.Run, i int) error {
			time.Sleep(time.Duration(100-i) * time.Second)
			if r.Notice(fmt.Sprint("about ", i)); i%7 == 3 {
				return fmt.Errorf("%d has failed", i)
			}
			return r.PrintLine(i)
		}
		one := &subcommand.Run{Stdout: &want, Stderr: &want}
		errOne := subcommand.Each(t.Context(), one, numbers(100), func(i int) error { return work(one, i) })
		err := together(t.Context(), &bulk{r: &subcommand.Run{Stdout: &got, Stderr: &got}}, numbers(100), filesOf(1), work)
		if !errors.Is(err, errOne) || got.String() != want.String() {
			t.Errorf("%v and\n%s\nwant %v and\n%s", err, &got, errOne, &want)
		}
	})
}

func TestAnInterruptOrAnOutageStartsNoFurtherFile(t *testing.T) {
	const breaking = 10
	for _, cause := range []string{"interrupted", "stopped"} {
		synctest.Test(t, func(t *testing.T) {
			ctx, interrupt := context.WithCancel(t.Context())
			defer interrupt()
			var out bytes.Buffer
			begun := make([]bool, 200)
			err := together(ctx, &bulk{r: &subcommand.Run{Stdout: &out, Stderr: &out}}, numbers(len(begun)), filesOf(1), func(r *subcommand.Run, i int) error {
				begun[i] = true
				if time.Sleep(time.Second); i != breaking {
					time.Sleep(time.Second)
					return r.PrintLine(i)
				}
				if cause == "interrupted" {
					interrupt()
					return errors.New("interrupted")
				}
				return dfs.Errorf(dfs.Unavailable, "no leader")
			})
			const want = 1 + filesAtOnce
			if slices.Index(begun, false) != want || slices.Contains(begun[want:], true) {
				t.Errorf("%s: these have begun: %v", cause, begun)
			}
			if !strings.HasPrefix(fmt.Sprint(err), fmt.Sprint(cause, " before ", want)) || strings.Count(out.String(), "\n") != want {
				t.Errorf("%s: the error is %v, after\n%s", cause, err, &out)
			}
		})
	}
}
