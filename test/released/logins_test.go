package released

import (
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"testing"

	"github.com/quorate/quorate/internal/console"
	"github.com/quorate/quorate/internal/testkit/proc"
)

const logins = `<plugins>
<simpleAuthenticationPlugin><users>
	<authenticationUser username="owner" password="secret" groups="apps"/>
</users></simpleAuthenticationPlugin>
<authorizationPlugin><map><authorizationMap><authorizationEntries>
	<authorizationEntry topic="index.>" read="apps" write="apps" admin="admins"/>
</authorizationEntries></authorizationMap></map></authorizationPlugin>
</plugins>`

// passwordFile is a node's copy of the generated password, in its data directory. The recorded
// password protects nothing else.
const passwordFile = "console.password"

func setupWithLogins(release, binary string) proc.Setup {
	setup := setupFor(release, binary, 1)
	setup.Elements = logins
	return setup
}

// recordLogins makes a store whose cluster requires logins and permissions. It has a durable
// subscription with an owner, and a generated password for the console.
func recordLogins(t *testing.T, release, binary, dir string) {
	n := newCluster(t, release, binary, setupWithLogins(release, binary))
	n.start(t)
	must(n.Log.Wait(deadline(t), 0, "The cluster requires logins and permissions"))(t)
	t.Run("logins/write", func(t *testing.T) { writeLogins(n.scene(t, inIndex)) })
	n.writeIndex(t)
	n.backUp(t, dir)
	n.stop(t)
	n.save(t, dir)
	ok(t, os.WriteFile(filepath.Join(dir, passwordFile), must(os.ReadFile(filepath.Join(n.Dir, passwordFile)))(t), 0o600))
}

func subscribeAsOwner(s *scene) (*stompClient, string) {
	c := s.stomp("login", "owner", "passcode", "secret", "client-id", "subscriber")
	return c, c.subscribe(s.topic("owned"), "activemq.subscriptionName", "owned")
}

func writeLogins(s *scene) {
	s.operator("topic", "create", s.name("owned"))
	c, id := subscribeAsOwner(s)
	c.do("UNSUBSCRIBE", "", "id", id)
	c.send(s.topic("owned"), "for the owner")
	s.observe("login", shownLogin(s))
}

func shownLogin(s *scene) map[string]string {
	login := result[console.Login](s, "password", "show")
	return map[string]string{"user": login.User, "password": login.Password}
}

func checkLogins(t *testing.T, r recording) {
	t.Run("without plugins", func(t *testing.T) {
		n := r.storedNode(t)
		n.cluster.Start()
		must(n.Log.Wait(deadline(t), 0, "it lacks the logins and permissions that the cluster requires"))(t)
		if n.Accepts() {
			t.Error("the node accepts clients")
		}
	})

	r.setup = setupWithLogins(r.release, r.binary)
	t.Run("store", func(t *testing.T) {
		n := r.storedNode(t)
		ok(t, os.WriteFile(filepath.Join(n.Dir, passwordFile), must(fs.ReadFile(r.files, passwordFile))(t), 0o600))
		n.run(t, func(t *testing.T, n *node) {
			t.Run("owner", func(t *testing.T) { checkOwner(n.scene(t, inIndex)) })
			s := n.scene(t, inIndex)
			s.asObserved("login", shownLogin(s))
		})
	})
	withConsole := func(t *testing.T, n *node) {
		address := "127.0.0.1:" + strconv.Itoa(must(proc.Ports(1))(t)[0])
		n.Args = append(n.Args, "--console", address)
		n.run(t, func(t *testing.T, n *node) {
			t.Run("owner", func(t *testing.T) { checkOwner(n.scene(t, inIndex)) })
			t.Run("password", func(t *testing.T) { checkPasswordHash(n.scene(t, inIndex), address) })
		})
	}
	t.Run("store without the password's file", func(t *testing.T) { withConsole(t, r.storedNode(t)) })
	t.Run("backup", func(t *testing.T) { withConsole(t, r.restoredNode(t)) })
}

func checkOwner(s *scene) {
	type subscription struct{ Owner string }
	s.equal("subscriptions", list[subscription](s, "subscription", "list"), []subscription{{"owner"}})
	c, id := subscribeAsOwner(s)
	c.consume(id, "for the owner")
}

// checkPasswordHash logs in at the console of a node that has no passwordFile. A restore ends the login.
func checkPasswordHash(s *scene, address string) {
	request := must(http.NewRequestWithContext(s.ctx, http.MethodGet, "http://"+address+"/api/v1/cluster", nil))(s)
	login := s.observed("login")
	request.SetBasicAuth(login["user"], login["password"])
	response := must(http.DefaultClient.Do(request))(s)
	defer response.Body.Close()
	s.equal("the login works", response.StatusCode == http.StatusOK, !s.node.restored)
}
