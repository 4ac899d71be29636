package model

import (
	"fmt"
	"net/http"
	"net/url"
)

// This file refuses HTTP requests with unreadable parameters. Package net/http skips such a parameter, so the
// request would send an empty message, or delete all items instead of one.

// CheckQuery returns an error if a parameter in the URL is unreadable.
func CheckQuery(r *http.Request) error {
	_, err := url.ParseQuery(r.URL.RawQuery)
	return parameterRefusal(err)
}

// ParseForm is [http.Request.ParseForm] for a request with a URL-encoded body. The values in the URL come
// first [Servlet 4.0 §3.1], so a field of the form cannot replace the destination.
func ParseForm(r *http.Request) error {
	r.Header.Set("Content-Type", "application/x-www-form-urlencoded") // a malformed charset is harmless
	err := r.ParseForm()
	for name, values := range r.URL.Query() {
		r.Form[name] = append(values, r.PostForm[name]...)
	}
	return parameterRefusal(err)
}

func parameterRefusal(err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("%w: read parameters: %w (in a value, write ; as %%3B and %% as %%25)", ErrBad, err)
}
