package web

import (
	"context"
	"encoding/json"
	"net/http"
	"strings"

	"github.com/quorate/quorate/internal/console/model"
	"github.com/quorate/quorate/internal/security/webaccess"
)

// MaySend reports whether the console would still accept the request that has scheduled a message. record has two
// lines: the model.User.Record or the name of a built-in user, and the webaccess.Request. The restrictions on the
// client's address and connection do not apply. MaySend needs only the users and the policies of cfg.
func MaySend(cfg Config, record string) bool {
	user, text, _ := strings.Cut(record, "\n")
	var sent webaccess.Request
	if json.Unmarshal([]byte(text), &sent) != nil || sent.Path == "" {
		return false
	}
	r, err := http.NewRequestWithContext(context.Background(), sent.Method, sent.Path, nil)
	if err != nil {
		return false
	}
	s := &Server{cfg: cfg.withDefaults()}
	k, known := s.recordedLogin(user)
	if user == anonymous.Name {
		k.user = s.withoutLogin(r)
	}
	switch {
	case sent.Operation != nil:
		rules := s.jolokiaRules()
		if ofMBean := rules.For(sent.MBean); !rules.AllowsMethod(sent.Method) || !ofMBean.Allows("exec", sent.Operation...) {
			return false
		}
	case !isGatewayRequest(r):
	case k.user.OfBroker: // the job skips the broker's permissions, which this user can now do only through the API
		r.Method, r.URL.Path = http.MethodPost, "/api/v1/queues/any/messages"
	case len(s.destinationPatterns()) == 0:
	case strings.ContainsAny(sent.Destination, severalNames):
		return false
	case nameInPath(r.URL.Path) != sent.Destination: // the request would now have to name its destination in the path
		r.URL.Path = messagesPath + "/" + sent.Destination
	}
	re := s.restrict(r, []string{"exec"})
	hasRole := k.user.Role >= model.Operator || k.user.Client && isGatewayRequest(r)
	return (known || user == anonymous.Name && re.open) && hasRole && re.admit(r, &k) == nil
}
