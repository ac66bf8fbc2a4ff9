package api

import (
	"context"
	"errors"
	"io"
	"net/http"
	"time"

	"github.com/dfs-go/dfs-go/internal/admission"
)

// filePace is how fast a caller must receive a file. The frozen state behind the file stays in memory meanwhile.
var filePace = admission.Pace{Idle: 10 * time.Second, Grace: 30 * time.Second, Rate: 256 << 10}

// File is the body of a reply that is no JSON. It is made while it is sent.
type File struct {
	Name  string
	Write func(io.Writer) error
	Close func() // called in any case
}

// sendFile sends a file. What goes wrong after its first byte cuts the connection:
// the caller must not take a part for the whole.
func (s *Server) sendFile(w http.ResponseWriter, r *http.Request, f *File) {
	defer f.Close()
	controller := http.NewResponseController(w)
	// When the NameNode stops, nobody waits for a slow caller.
	stop := context.AfterFunc(s.Serving, func() { _ = controller.SetWriteDeadline(time.Now()) })
	defer stop()
	s.setIdentity(w)
	w.Header().Set("Content-Type", "application/octet-stream")
	w.Header().Set("Content-Disposition", `attachment; filename="`+f.Name+`"`)
	err := f.Write(&untilStop{response: filePace.Response(w), controller: controller, serving: s.Serving})
	if err == nil {
		return
	}
	s.Logger.Warn("a file was not sent completely", "name", f.Name, "to", r.RemoteAddr, "error", err)
	panic(http.ErrAbortHandler)
}

// untilStop is a writer that fails once the NameNode stops.
type untilStop struct {
	response   *admission.Response
	controller *http.ResponseController
	serving    context.Context
}

func (u *untilStop) Write(b []byte) (int, error) {
	n, err := u.response.Write(b)
	if err == nil && u.serving.Err() != nil { // a further write could undo the deadline that sendFile has set
		err = errors.New("this NameNode is shutting down")
	}
	return n, err
}
