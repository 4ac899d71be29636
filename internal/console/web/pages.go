package web

import (
	"embed"
	"io/fs"
	"net/http"
	"net/url"
)

// This file serves the web console. Its files need no build step and load nothing from other
// hosts. The pages use only the JSON API, so a script can do everything that they do.
//
//	files/index.html   the page layout
//	files/main.js      selects the view and refreshes it periodically
//	files/views/       one file for each view
//	files/lib/         unmodified copies of libraries, with their licenses
//
// Text from clients enters the page only as text nodes, because dom.js creates all elements. The
// content security policy set by pagesHandler allows only this package's scripts.

//go:embed files
var pageFiles embed.FS

const pagePolicy = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; form-action 'none'; base-uri 'none'; frame-ancestors 'none'"

// legacyPages maps the pages of ActiveMQ's web console, which users may have bookmarked, to the
// corresponding views.
var legacyPages = map[string]string{
	"index.jsp": "/cluster", "queues.jsp": "/queues", "topics.jsp": "/topics", "subscribers.jsp": "/subscriptions",
	"connections.jsp": "/connections", "network.jsp": "/bridges", "scheduled.jsp": "/scheduled", "send.jsp": "/queues",
}

// pagesHandler serves the console below /admin/.
func pagesHandler() http.Handler {
	root, err := fs.Sub(pageFiles, "files")
	if err != nil {
		panic(err) // cannot happen: the files are embedded
	}
	mux := http.NewServeMux()
	served := http.StripPrefix("/admin/", http.FileServerFS(root))
	mux.HandleFunc("GET /admin/", func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Security-Policy", pagePolicy)
		served.ServeHTTP(w, r)
	})
	for page, view := range legacyPages {
		mux.Handle("GET /admin/"+page, http.RedirectHandler("/admin/#"+view, http.StatusFound))
	}
	mux.HandleFunc("GET /admin/browse.jsp", func(w http.ResponseWriter, r *http.Request) {
		http.Redirect(w, r, "/admin/#/queues/"+url.PathEscape(r.FormValue("JMSDestination")), http.StatusFound)
	})
	return mux
}
