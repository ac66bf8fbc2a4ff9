package bundle

import (
	"bytes"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/internal/admission"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

var leisure = admission.Pace{Idle: time.Hour, Grace: time.Hour, Rate: 1}

// NewHandler returns one with room for all that the tests send.
func NewHandler(pace admission.Pace, next http.HandlerFunc) *Handler {
	return &Handler{Next: next, Pace: pace, Places: admission.NewPlaces("bundles", 8), Budget: admission.NewBudget(1 << 30)}
}

// bundleOf makes a bundle of so many requests for a path.
func bundleOf(t *testing.T, count int, path string) *http.Request {
	t.Helper()
	data := bytes.Repeat(encoded(t, httptest.NewRequest(http.MethodGet, path, nil), ""), count)
	r := httptest.NewRequest(http.MethodPost, "/bundle", bytes.NewReader(data))
	r.Header.Set("Content-Type", ContentType)
	return r
}

// statuses reads the answers to a bundle, and returns how many have each status, and the
// bytes of all bodies.
func statuses(t *testing.T, body io.Reader) (count map[int]int, size int) {
	t.Helper()
	count = make(map[int]int)
	for {
		a, err := readAnswer(body)
		if errors.Is(err, io.EOF) {
			return count, size
		}
		if err != nil {
			t.Fatal(err)
		}
		count[a.status]++
		size += len(a.body)
	}
}

// TestAnswersAreBounded: those of one bundle share 8 MiB, and all of them the budget.
// What has no room is asked for alone; small answers always have room.
func TestAnswersAreBounded(t *testing.T) {
	for _, test := range []struct {
		name   string
		answer int
		budget int64 // 0 for plenty
		most   int   // of bytes in all
		all    bool  // all have room
	}{
		{"large", 500_000, 0, maxAnswers, false},
		{"small", 4000, 0, maxAnswers, true},
		{"large, little memory", 100_000, 1 << 20, 1 << 20, false},
		{"small, little memory", 4000, 1 << 10, maxAnswers, true},
		{"much memory", 100_000, 1 << 30, maxAnswers, true},
	} {
		h := NewHandler(leisure, func(w http.ResponseWriter, r *http.Request) {
			for range 4 {
				if _, err := io.WriteString(w, strings.Repeat("x", test.answer/4)); err != nil {
					return
				}
			}
		})
		if test.budget > 0 {
			h.Budget = admission.NewBudget(test.budget)
		}
		w := httptest.NewRecorder()
		if err := h.Serve(w, bundleOf(t, MaxParts, "/x")); err != nil {
			t.Fatalf("%s: %v", test.name, err)
		}
		count, size := statuses(t, w.Body)
		if size > test.most || count[200]+count[statusTooLong] != MaxParts || (count[200] == MaxParts) != test.all || count[200] == 0 {
			t.Errorf("%s: %v with %d bytes", test.name, count, size)
		}
		if h.Budget.Taken() != 0 {
			t.Errorf("%s: %d bytes are left in the budget", test.name, h.Budget.Taken())
		}
	}
}

// TestPlacesOfBundles are taken when a bundle is here, and free again as soon as its
// requests have been served, whether the answers are taken or not.
func TestPlacesOfBundles(t *testing.T) {
	places := admission.NewPlaces("bundles", 1)
	inside, finish := make(chan struct{}), make(chan struct{})
	h := NewHandler(leisure, func(w http.ResponseWriter, r *http.Request) {
		inside <- struct{}{}
		<-finish
	})
	h.Places = places
	taken := make(chan int, 1)
	ended := make(chan error, 1)
	go func() {
		ended <- h.Serve(&slowTaker{ResponseRecorder: httptest.NewRecorder(), taken: func() { taken <- places.Taken() }}, bundleOf(t, 1, "/x"))
	}()
	<-inside
	if err := h.Serve(httptest.NewRecorder(), bundleOf(t, 1, "/x")); dfs.CodeOf(err) != dfs.OverLimit {
		t.Errorf("a second bundle: %v", err)
	}
	close(finish)
	if held := <-taken; held != 0 {
		t.Errorf("%d places are held while the answers are sent", held)
	}
	if err := <-ended; err != nil {
		t.Error(err)
	}
	r := bundleOf(t, 1, "/x")
	r.Body = io.NopCloser(strings.NewReader("")) // it never comes
	if err := h.Serve(httptest.NewRecorder(), r); dfs.CodeOf(err) != dfs.Invalid || places.Refused() != 1 || places.Taken() != 0 {
		t.Errorf("half a bundle: %v; %d refused", err, places.Refused())
	}
}

// slowTaker says when an answer begins.
type slowTaker struct {
	*httptest.ResponseRecorder
	taken func()
}

func (s *slowTaker) Write(p []byte) (int, error) {
	s.taken()
	return s.ResponseRecorder.Write(p)
}

// TestWorkOfReadsIsBounded: after an answer that is too long, changes are still served, but no reads.
func TestWorkOfReadsIsBounded(t *testing.T) {
	var served []string
	h := NewHandler(leisure, func(w http.ResponseWriter, r *http.Request) {
		served = append(served, r.URL.Path)
		if r.URL.Path == "/long" {
			_, _ = w.Write(make([]byte, 2*maxAnswer)) // it is refused
		}
	})
	var data []byte
	for _, request := range [][2]string{{"GET", "/first"}, {"GET", "/long"}, {"GET", "/later"}, {"PUT", "/change"}} {
		data = append(data, encoded(t, httptest.NewRequest(request[0], request[1], nil), "")...)
	}
	r := httptest.NewRequest(http.MethodPost, "/bundle", bytes.NewReader(data))
	r.Header.Set("Content-Type", ContentType)
	w := httptest.NewRecorder()
	if err := h.Serve(w, r); err != nil {
		t.Fatal(err)
	}
	if count, _ := statuses(t, w.Body); count[200] != 2 || count[statusTooLong] != 2 || strings.Join(served, " ") != "/first /long /change" {
		t.Errorf("%v were served, and the answers are %v", served, count)
	}
}

// TestAnnouncedAnswersGetRoomAtOnce: no answer is begun that has no room for its end.
func TestAnnouncedAnswersGetRoomAtOnce(t *testing.T) {
	const piece, pieces = 10_000, 50
	h := NewHandler(leisure, func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Length", strconv.Itoa(piece*pieces))
		for i := range pieces {
			if _, err := w.Write(make([]byte, piece)); err != nil {
				if i > 0 {
					t.Errorf("%d bytes were made in vain", i*piece)
				}
				return
			}
		}
	})
	h.Budget = admission.NewBudget(4 << 20)
	w := httptest.NewRecorder()
	if err := h.Serve(w, bundleOf(t, MaxParts, "/x")); err != nil {
		t.Fatal(err)
	}
	if count, _ := statuses(t, w.Body); count[200] == 0 || count[statusTooLong] == 0 || h.Budget.Taken() != 0 {
		t.Errorf("%v, and %d bytes are left in the budget", count, h.Budget.Taken())
	}
}
