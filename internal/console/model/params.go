package model

import (
	"cmp"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
)

// This file refuses HTTP requests with unreadable parameters. Package net/http skips such a parameter, so the
// request would send an empty message, or delete all items instead of one.

// CheckQuery returns an error if a parameter in the URL is unreadable.
func CheckQuery(r *http.Request) error {
	_, err := url.ParseQuery(r.URL.RawQuery)
	return parameterRefusal(err)
}

// maxFormFields is the limit of package url for a query. Jetty allows 1,000 fields.
const maxFormFields = 10_000

// ParseForm is [http.Request.ParseForm] for a request with a URL-encoded body, whose size the caller has limited. As in
// Jetty, a semicolon is part of its value. The values in the URL come first [Servlet 4.0 §3.1], so a field of the form
// cannot replace the destination.
func ParseForm(r *http.Request) error {
	var body strings.Builder
	if _, err := io.Copy(&body, r.Body); err != nil {
		return fmt.Errorf("%w: read request body: %w", ErrBad, err)
	}
	if n := 1 + strings.Count(body.String(), "&"); n > maxFormFields {
		return fmt.Errorf("%w: the form has %d fields: at most %d are allowed", ErrBad, n, maxFormFields)
	}
	form := r.URL.Query()
	for field := range strings.FieldsFuncSeq(body.String(), func(c rune) bool { return c == '&' }) {
		name, value, _ := strings.Cut(field, "=")
		name, nameErr := url.QueryUnescape(name)
		value, valueErr := url.QueryUnescape(value)
		if err := cmp.Or(nameErr, valueErr); err != nil {
			return parameterRefusal(err)
		}
		form.Add(name, value)
	}
	r.Form = form
	return nil
}

func parameterRefusal(err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("%w: read parameters: %w (in a value, write %% as %%25)", ErrBad, err)
}
