package node

import (
	"bytes"
	"encoding/json"
	"net"
	"net/http"
	"slices"
	"strings"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/cluster/replica"
	"github.com/quorate/quorate/internal/console"
	"github.com/quorate/quorate/internal/console/api"
)

// A store from before release 0.5 has no pinned keys, so its cluster is open until all members have connected.
// Without a securityToken, any host can then pose as a member, and so read and write the log. It must not also
// get a node's configuration, files, paths or console password, or vouch for users as an edge.

// isOpen reports whether any host can connect to this node as a peer.
func (n *Node) isOpen() bool { return n.cfg.Store.SecurityToken == "" && !n.replica.HasPins() }

// unlessOpen restricts a stream to the time when the cluster is closed.
func (n *Node) unlessOpen(serve replica.StreamHandler) replica.StreamHandler {
	return func(member string, conn net.Conn) {
		if !n.isOpen() {
			serve(member, conn)
		}
	}
}

// restrictedWhileOpen applies tokenless to h as long as the cluster is open.
func (n *Node) restrictedWhileOpen(h http.Handler) http.Handler {
	restricted := tokenless(func() string { return n.replica.Status().MemberName }, h)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if n.isOpen() {
			restricted.ServeHTTP(w, r)
		} else {
			h.ServeHTTP(w, r)
		}
	})
}

// addUnpinned adds a note that names the members that keep the cluster from pinning its keys.
func addUnpinned(s *console.Status, st *replica.Status) {
	var waiting []string
	for _, m := range members(*st) {
		connected := func(p replica.PeerStatus) bool { return p.Up && p.MemberName == m.MemberName }
		if m.MemberName != st.MemberName && !m.Vacant && !slices.ContainsFunc(st.Peers, connected) {
			waiting = append(waiting, m.MemberName)
		}
	}
	if waiting != nil {
		s.AddNote(console.NoteUnpinned, "the cluster pins its members' keys once these members are upgraded and running: "+strings.Join(waiting, ", "))
	}
}

// tokenlessPaths begin the routes that concern only messages and clients.
var tokenlessPaths = strings.Fields(`
	/api/v1/destinations /api/v1/queues /api/v1/topics /api/v1/subscriptions /api/v1/subscription /api/v1/messages
	/api/v1/consumers /api/v1/connections /api/v1/scheduled /api/v1/bin /api/v1/transactions /api/v1/preview
	/api/v1/trace /api/v1/reasons /api/v1/cluster/history /api/v1/copies /api/v1/log /api/v1/replays /api/v1/erasures`)

// tokenless restricts the handler for the requests of other nodes. self is this node's name.
func tokenless(self func() string, h http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch path := r.URL.Path; {
		case path == "/api/v1/cluster" || path == "/api/v1/cluster/transfer" || path == "/api/v1/cluster/lift":
			serveRedacted(w, r, h, redactStatus)
		case path == "/api/v1/overview":
			serveRedacted(w, r, h, redactOverview)
		case path == "/members", slices.ContainsFunc(tokenlessPaths, func(p string) bool { return strings.HasPrefix(path+"/", p+"/") }):
			h.ServeHTTP(w, r)
		default:
			api.WriteProblem(w, broker.Errorf(broker.KindSecurity, "",
				"%.100q is forwarded only when all nodes have been upgraded: use the console or the commands on the machine of %s", path, self()), nil)
		}
	})
}

// A heldResponse keeps the body of a response back.
type heldResponse struct {
	http.ResponseWriter
	code int
	body bytes.Buffer
}

func (w *heldResponse) WriteHeader(code int)        { w.code = code }
func (w *heldResponse) Write(p []byte) (int, error) { return w.body.Write(p) }

// serveRedacted passes the successful answer of h, which is a T in JSON, through redact.
func serveRedacted[T any](w http.ResponseWriter, r *http.Request, h http.Handler, redact func(*T)) {
	held := &heldResponse{ResponseWriter: w, code: http.StatusOK}
	if h.ServeHTTP(held, r); held.code != http.StatusOK {
		w.WriteHeader(held.code)
		_, _ = held.body.WriteTo(w) // the other node reports a broken stream
		return
	}
	var answer T
	if err := json.Unmarshal(held.body.Bytes(), &answer); err != nil {
		http.Error(w, err.Error(), http.StatusInternalServerError)
		return
	}
	redact(&answer)
	_ = json.NewEncoder(w).Encode(answer) // as above
}

func redactStatus(s *console.Status) {
	s.PID, s.Store.Directory, s.Integrity.ScrubDamaged = 0, "", nil
	hidePaths(&s.Reason)
	hidePaths(&s.Damage.Problem)
	for i := range s.Alerts {
		hidePaths(&s.Alerts[i].Cause)
	}
	for i := range s.Notes {
		hidePaths(&s.Notes[i])
	}
	for i := range s.Bridges {
		b := &s.Bridges[i]
		if b.URL = hiddenText; b.Trouble != "" {
			b.Trouble = hiddenText
		}
	}
}

func redactOverview(o *api.Overview) {
	for i := range o.Warnings {
		if w := &o.Warnings[i]; !strings.HasPrefix(w.Resource, "queue://") {
			hidePaths(&w.Message)
			hidePaths(&w.Resource)
		}
	}
}

const hiddenText = "[hidden until the upgrade is complete]"

// hidePaths replaces the paths and URLs in a diagnostic text.
func hidePaths(text *string) {
	words := strings.Split(*text, " ")
	for i, word := range words {
		if strings.ContainsAny(word, `/\`) {
			words[i] = hiddenText
		}
	}
	*text = strings.Join(words, " ")
}
