package web

import (
	"fmt"
	"html"
	"net/http"
	"strings"
)

// refusalFiles are the files of refusalPage. They need no login, because the user may read nothing else.
var refusalFiles = []string{"style.css", "refused.js", "credentials.js"}

const refusalPage = `<!doctype html>
<html lang="en">
<head>
  <meta charset="utf-8">
  <meta name="viewport" content="width=device-width, initial-scale=1">
  <title>Quorate</title>
  <link rel="stylesheet" href="/admin/logout/style.css">
  <script type="module" src="/admin/logout/refused.js"></script>
</head>
<body>
  <main><section class="card logged-out">
    <h1>You may not use the console</h1>
    <p id="reason">%s</p>
    <button type="button">Log out</button>
    <a href="/" hidden>Log in as another user</a>
  </section></main>
</body>
</html>
`

// refuseUser responds to a user who has logged in, but lacks a role. A browser that opens the console gets a page
// with a logout, because it would otherwise keep sending this login.
func refuseUser(w http.ResponseWriter, r *http.Request, err error) {
	opensConsole := r.URL.Path == "/" || r.URL.Path == "/admin" || r.URL.Path == "/admin/"
	if !opensConsole || !strings.Contains(r.Header.Get("Accept"), "text/html") {
		closeWith(w, err, http.StatusForbidden)
		return
	}
	w.Header().Set("Connection", "close")
	w.Header().Set("Content-Type", "text/html; charset=utf-8")
	w.Header().Set("Content-Security-Policy", pagePolicy)
	w.WriteHeader(http.StatusForbidden)
	fmt.Fprintf(w, refusalPage, html.EscapeString(err.Error()))
}
