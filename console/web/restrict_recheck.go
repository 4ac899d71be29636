package web

import (
	"fmt"
	"io"
	"net/http"
	"time"

	"github.com/quorate/quorate/console/model"
	"github.com/quorate/quorate/internal/forward"
)

// recheckAfter is the age at which the admission of a request is checked again.
const recheckAfter = 100 * time.Millisecond

// recheck returns the webaccess.Request.Recheck of an admitted request. A client could otherwise begin a request early, and
// complete it after the removal of its user. A failed check also calls cancel, because FormValue ignores the error of a read.
func (s *Server) recheck(r *http.Request, user model.User, caller forward.Caller, cancel func()) func() error {
	head, checked := r.Clone(r.Context()), time.Now()
	head.Body = http.NoBody
	return func() error {
		if time.Since(checked) < recheckAfter {
			return nil
		}
		now, by := s.enter(noResponse{}, head, nil)
		if now == nil || now.User.Role < user.Role || user.Client && !now.User.Client || now.User.OfBroker != user.OfBroker || by.Jolokia != caller.Jolokia {
			cancel()
			return fmt.Errorf("%w: the login or its permissions have changed during the request", model.ErrForbidden)
		}
		checked = time.Now()
		return nil
	}
}

// A recheckedBody fails once its sender has lost the permission for the request.
type recheckedBody struct {
	io.ReadCloser
	recheck func() error
}

func (b recheckedBody) Read(p []byte) (int, error) {
	n, err := b.ReadCloser.Read(p)
	if lapsed := b.recheck(); lapsed != nil {
		return 0, lapsed
	}
	return n, err
}

// noResponse discards a response.
type noResponse struct{}

func (noResponse) Header() http.Header         { return http.Header{} }
func (noResponse) Write(p []byte) (int, error) { return len(p), nil }
func (noResponse) WriteHeader(int)             {}
