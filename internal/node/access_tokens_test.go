package node

import (
	"crypto/tls"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/Azure/go-amqp"
	paho "github.com/eclipse/paho.mqtt.golang"

	"github.com/quorate/quorate/client"
	"github.com/quorate/quorate/internal/broker/master"
	frame "github.com/quorate/quorate/internal/codec/stomp"
	"github.com/quorate/quorate/internal/testkit/ca"
	"github.com/quorate/quorate/internal/testkit/issuer"
)

const tokenFile = `<broker brokerName="tokens" dataDirectory="%[1]s" populateJMSXUserID="true" schedulerSupport="true">
  <sslContext><sslContext keyStore="broker.pem"/></sslContext>
  <plugins>
    <jaasAuthenticationPlugin configuration="activemq"/>
    <authorizationPlugin><map><authorizationMap><authorizationEntries>
      <authorizationEntry queue=">" read="staff" write="staff" admin="staff"/>
      <authorizationEntry topic=">" read="staff" write="staff" admin="staff"/>
      <authorizationEntry queue="Quorate.Bridge" write="staff"/>
    </authorizationEntries></authorizationMap></map></authorizationPlugin>
  </plugins>
  <transportConnectors>
    <transportConnector name="tcp" uri="tcp://127.0.0.1:0%[2]s"/>
    <transportConnector name="ssl" uri="ssl://127.0.0.1:0%[2]s"/>
    <transportConnector name="auto" uri="auto://127.0.0.1:0%[2]s"/>
    <transportConnector name="ws" uri="ws://127.0.0.1:0%[2]s"/>
    <transportConnector name="wss" uri="wss://127.0.0.1:0%[2]s"/>
  </transportConnectors>
</broker>`

const tokenLogins = `activemq {
  org.apache.activemq.oauth2.OAuth2LoginModule sufficient oauth2.issuer=%q oauth2.audience="broker" oauth2.groupsClaim="realm_access.roles";
  org.apache.activemq.jaas.PropertiesLoginModule sufficient
    org.apache.activemq.jaas.properties.user="users.properties" org.apache.activemq.jaas.properties.group="groups.properties";
};`

// loginTimeout is long enough for a busy machine.
const loginTimeout = 2 * time.Minute

// A tokenNode is a node whose users log in with tokens, and bob with a password.
type tokenNode struct {
	*testNode
	dir    string
	issuer *issuer.Issuer
	addrs  map[string]string // addresses by connector name; the key "console" has the console's address
	tls    *tls.Config
}

// startTokenNode starts a node. The query is appended to the URI of each connector.
func startTokenNode(t *testing.T, query string, environ ...string) *tokenNode {
	n := &tokenNode{dir: t.TempDir(), issuer: issuer.New(t), addrs: map[string]string{}, tls: &tls.Config{InsecureSkipVerify: true}}
	for name, text := range map[string]string{"login.config": fmt.Sprintf(tokenLogins, n.issuer.URL), "users.properties": "bob=b", "groups.properties": "staff=bob"} {
		ca.File(t, n.dir, name, []byte(text))
	}
	ca.File(t, n.dir, "broker.pem", ca.New(t, "root").Issue(t, "broker").PEM(t))
	file := ca.File(t, n.dir, "activemq.xml", fmt.Appendf(nil, tokenFile, n.dir, query))
	n.testNode = runStandalone(t, file, append(environ, "QUORATE_CONSOLE=127.0.0.1:0")...)
	eventually(t, "the console is open", func() bool { return n.Status().Console != "" })
	n.addrs["console"] = strings.TrimPrefix(n.Status().Console, "http://")
	for _, c := range n.Status().Connectors {
		n.addrs[c.Name] = c.Address
	}
	return n
}

func (n *tokenNode) file(name string) string {
	data, _ := os.ReadFile(filepath.Join(n.dir, name)) // the audit log may not exist yet
	return string(data)
}

// token returns a token for the user ann with the given roles.
func (n *tokenNode) token(expires time.Time, padding int, roles ...string) string {
	return n.issuer.Token("ann", issuer.Claims{"exp": expires.Unix(), "realm_access": issuer.Claims{"roles": roles}, "padding": strings.Repeat("x", padding)})
}

func (n *tokenNode) dial(url, user, password string) (*client.Client, error) {
	c, err := client.Dial(n.t.Context(), url, client.Options{Login: user, Passcode: password, TLS: n.tls, DialTimeout: loginTimeout, HeartBeat: [2]time.Duration{-1, -1}})
	if err == nil {
		n.t.Cleanup(func() { c.Close() })
	}
	return c, err
}

// dialMQTT connects a client whose will goes to the topic "will".
func (n *tokenNode) dialMQTT(url, user, password string) error {
	c := paho.NewClient(paho.NewClientOptions().AddBroker(url).SetUsername(user).SetPassword(password).SetWill("will", "gone", 1, false).SetProtocolVersion(4).
		SetTLSConfig(n.tls).SetAutoReconnect(false).SetKeepAlive(0).SetConnectTimeout(loginTimeout).SetWebsocketOptions(&paho.WebsocketOptions{}))
	connected := c.Connect()
	if connected.Wait(); connected.Error() == nil {
		n.t.Cleanup(func() { c.Disconnect(0) })
	}
	return connected.Error()
}

// logins returns a login for each protocol and transport. A connection stays open until the test ends.
func (n *tokenNode) logins(user, password string) map[string]func() error {
	own := func(url string) func() error {
		return func() error { _, err := n.dial(url, user, password); return err }
	}
	mqtt := func(url string) func() error { return func() error { return n.dialMQTT(url, user, password) } }
	return map[string]func() error{
		"OpenWire": own("tcp://" + n.addrs["tcp"]), "OpenWire with TLS": own("ssl://" + n.addrs["ssl"]), "STOMP": own("stomp://" + n.addrs["auto"]),
		"MQTT": mqtt("tcp://" + n.addrs["auto"]), "WebSocket": mqtt("ws://" + n.addrs["ws"]), "WebSocket with TLS": mqtt("wss://" + n.addrs["wss"]),
		"AMQP": func() error {
			c, err := amqp.Dial(n.t.Context(), "amqp://"+n.addrs["auto"], &amqp.ConnOptions{SASLType: amqp.SASLTypePlain(user, password)})
			if err == nil {
				n.t.Cleanup(func() { c.Close() })
			}
			return err
		},
	}
}

// request sends a request with a bearer token, and returns the status and the body.
func (n *tokenNode) request(method, path, token string) (int, string) {
	n.t.Helper()
	req, err := http.NewRequestWithContext(n.t.Context(), method, "http://"+n.addrs["console"]+path, nil)
	if err != nil {
		n.t.Fatal(err)
	}
	req.Header.Set("Authorization", "Bearer "+token)
	req.Close = true
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		n.t.Fatal(err)
	}
	defer resp.Body.Close()
	body, _ := io.ReadAll(resp.Body)
	return resp.StatusCode, string(body)
}

func (n *tokenNode) connections() []master.ConnStats {
	b, err := n.masterBroker()
	if err != nil {
		n.t.Fatal(err)
	}
	return b.Connections()
}

// receive subscribes as the user bob, and returns a function that waits for a message from the user
// ann.
func (n *tokenNode) receive(destination string) func() {
	bob, err := n.dial("stomp://"+n.addrs["auto"], "bob", "b")
	if err != nil {
		n.t.Fatal(err)
	}
	sub, err := bob.Subscribe(n.t.Context(), client.Spec{Destination: destination})
	if err != nil {
		n.t.Fatal(err)
	}
	return func() {
		if d, err := sub.Receive(n.t.Context()); err != nil || d.Header("JMSXUserID") != "ann" {
			n.t.Errorf("%s: got %+v, %v, want a message of ann", destination, d, err)
		}
	}
}

// A 16 KiB token authenticates its user on every protocol. The node fetches the issuer's signing
// keys before the first login, so logins work while the issuer is down. No token appears in a log
// or a response.
func TestTokensOnEveryProtocol(t *testing.T) { directAndThroughEdge(t, testTokensOnEveryProtocol) }

func testTokensOnEveryProtocol(t *testing.T, clients string) {
	n := startTokenNode(t, "", clients)
	eventually(t, "the keys are stored", func() bool {
		files, _ := filepath.Glob(filepath.Join(n.dir, "token-keys-*.json"))
		return len(files) == 1
	})
	n.issuer.Down.Store(true)
	hour := time.Now().Add(time.Hour)
	valid, expired := n.token(hour, 12<<10, "staff", "monitors"), n.token(time.Now().Add(-time.Second), 0, "staff")
	logins := n.logins("bob", valid)
	for name, login := range logins {
		if err := login(); err != nil {
			t.Errorf("%s, a token of %d bytes: %v", name, len(valid), err)
		}
	}
	var all []master.ConnStats
	if !poll(t, func() bool {
		all = n.connections()
		return len(all) == len(logins) && !slices.ContainsFunc(all, func(c master.ConnStats) bool { return c.User != "ann" })
	}) {
		t.Errorf("want %d connections of ann, got %+v", len(logins), all)
	}
	shown := ""
	for _, login := range [][2]string{{"ann", expired}, {valid, "swapped"}} {
		_, err := n.dial("stomp://"+n.addrs["auto"], login[0], login[1])
		if shown += fmt.Sprint(err); err == nil {
			t.Errorf("the login %.20q is accepted", login)
		}
	}
	reader := n.token(hour, 0)
	for _, c := range []struct {
		method, path, token string
		want                int
	}{
		{"GET", "/api/v1/connections", valid, http.StatusOK},
		{"GET", "/api/v1/connections", reader, http.StatusForbidden},
		{"GET", "/api/v1/connections", expired, http.StatusUnauthorized},
		{"POST", "/api/message/a?type=queue&body=1", valid, http.StatusOK},
		{"GET", "/api/message/a?type=queue&clientId=c&readTimeout=120000", valid, http.StatusOK},
		{"GET", "/api/message/a?type=queue&clientId=c&readTimeout=1", reader, http.StatusForbidden}, // must not reuse the first token's groups
	} {
		status, body := n.request(c.method, c.path, c.token)
		if shown += body; status != c.want {
			t.Errorf("%s %s: got %d %s, want %d", c.method, c.path, status, body, c.want)
		}
	}
	eventually(t, "the login is audited", func() bool { return strings.Contains(n.file("audit.log"), `"(token)"`) })
	if shown += n.logged() + n.file("audit.log"); strings.Contains(shown, valid[:30]) || !strings.Contains(shown, "the token expired at") {
		t.Errorf("want the reason of the refusal, and no token:\n%s", shown)
	}
}

// Connections and cached logins end when the token expires. A will and a scheduled message that
// were accepted before the expiry are still sent.
func TestTokenExpiry(t *testing.T) { directAndThroughEdge(t, testTokenExpiry) }

func testTokenExpiry(t *testing.T, clients string) {
	n := startTokenNode(t, "", clients)
	will, scheduled := n.receive("/topic/will"), n.receive("/queue/later")
	// Tokens expire in real time. Each login gets a new token, so that it has the whole lifetime to complete.
	const lifetime = 10 * time.Second
	newToken := func() string { return n.token(time.Now().Add(lifetime), 0, "staff", "monitors") }
	token := newToken()
	if status, body := n.request("GET", "/api/v1/queues", token); status != http.StatusOK {
		t.Fatalf("status %d: %s", status, body)
	}
	lost := make(chan error, 10)
	watched, err := client.Dial(t.Context(), "tcp://"+n.addrs["tcp"], client.Options{Passcode: newToken(), DialTimeout: loginTimeout,
		HeartBeat: [2]time.Duration{-1, -1}, Changed: func(e client.Event) { lost <- e.Err }})
	if err != nil {
		t.Fatal(err)
	}
	defer watched.Close()
	for name := range n.logins("", "") {
		if err := n.logins("ann", newToken())[name](); err != nil {
			t.Fatalf("%s: %v", name, err)
		}
	}
	c, err := n.dial("stomp://"+n.addrs["auto"], "", newToken())
	if err == nil {
		delay := frame.Header{Name: "AMQ_SCHEDULED_DELAY", Value: fmt.Sprint(lifetime.Milliseconds() + 100)}
		err = c.Send(t.Context(), &client.Message{Destination: "/queue/later", Persistent: true, Headers: []frame.Header{delay}})
	}
	if err != nil {
		t.Fatal(err)
	}
	eventually(t, "ann's connections have ended", func() bool {
		return !slices.ContainsFunc(n.connections(), func(c master.ConnStats) bool { return c.User == "ann" })
	})
	var reason error
	for reason == nil {
		reason = <-lost
	}
	if !strings.Contains(reason.Error(), "the token has expired") {
		t.Errorf("the OpenWire client got: %v", reason)
	}
	will()
	scheduled()
	if status, _ := n.request("GET", "/api/v1/queues", token); status != http.StatusUnauthorized {
		t.Errorf("the expired token gets status %d", status)
	}
}

// A network connector logs in at the remote broker with a token of 16 KiB.
func TestTokenOfABridge(t *testing.T) {
	t.Parallel()
	far := startTokenNode(t, "")
	near := runXML(t, fmt.Sprintf(`<broker brokerName="near" dataDirectory="%s">
		<networkConnectors><networkConnector password="%s" uri="static:(tcp://%s)"/></networkConnectors>
		<transportConnectors><transportConnector uri="tcp://127.0.0.1:0"/></transportConnectors></broker>`,
		t.TempDir(), far.token(time.Now().Add(time.Hour), 12<<10, "staff"), far.addrs["tcp"]))
	forwarded := far.receive("/queue/bridged")
	c, err := far.dial("tcp://"+near.Status().Connectors[0].Address, "", "")
	if err == nil {
		err = c.Send(t.Context(), &client.Message{Destination: "/queue/bridged", Persistent: true})
	}
	if err != nil {
		t.Fatal(err)
	}
	forwarded()
}
