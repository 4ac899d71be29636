package web

import (
	"fmt"
	"io"
	"net/http"
	"time"

	"github.com/quorate/quorate/console/model"
)

// recheckAfter is the age at which the admission of a request is checked again.
const recheckAfter = 100 * time.Millisecond

// A recheckedBody fails once its sender has lost the permission for the request. A client could otherwise send
// the headers early, and choose the operation after the removal of its user.
type recheckedBody struct {
	io.ReadCloser
	admitted func() bool
	checked  time.Time
}

func (s *Server) recheckedBody(r *http.Request, role model.Role, cancel func()) *recheckedBody {
	head := r.Clone(r.Context())
	head.Body = http.NoBody
	return &recheckedBody{r.Body, func() bool {
		session, _ := s.enter(noResponse{}, head, nil)
		admitted := session != nil && session.User.Role >= role
		if !admitted {
			cancel() // FormValue ignores the error of a read
		}
		return admitted
	}, time.Now()}
}

func (b *recheckedBody) Read(p []byte) (int, error) {
	n, err := b.ReadCloser.Read(p)
	if time.Since(b.checked) >= recheckAfter {
		if !b.admitted() {
			return 0, fmt.Errorf("%w: the login or its role has ended during the request", model.ErrForbidden)
		}
		b.checked = time.Now()
	}
	return n, err
}

// noResponse discards a response.
type noResponse struct{}

func (noResponse) Header() http.Header         { return http.Header{} }
func (noResponse) Write(p []byte) (int, error) { return len(p), nil }
func (noResponse) WriteHeader(int)             {}
