package node

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/go-ldap/ldap/v3"

	"github.com/quorate/quorate/internal/security/access"
	"github.com/quorate/quorate/internal/testkit/ca"
	"github.com/quorate/quorate/internal/testkit/slapd"
)

const gatewayFile = `<beans><broker brokerName="b" dataDirectory="%s" schedulerSupport="true"><plugins>
  <jaasAuthenticationPlugin configuration="activemq"/>
  <authorizationPlugin><map><authorizationMap><authorizationEntries>
    <authorizationEntry queue=">" read="admins" write="admins" admin="admins"/>
    <authorizationEntry topic=">" read="admins" write="admins" admin="admins"/>
    <authorizationEntry queue="pay.>" read="pay"/>
  </authorizationEntries></authorizationMap></map></authorizationPlugin></plugins>
  <transportConnectors><transportConnector name="tcp" uri="tcp://127.0.0.1:0"/></transportConnectors>
</broker>%s</beans>`

const (
	sharedLoginsJetty = `<beans><bean id="jaasLoginService" class="org.eclipse.jetty.jaas.JAASLoginService"><property name="name" value="ActiveMQRealm"/><property name="loginModuleName" value="activemq"/></bean></beans>`
	fileLogins        = `activemq { org.apache.activemq.jaas.PropertiesLoginModule required
		org.apache.activemq.jaas.properties.user="users.properties" org.apache.activemq.jaas.properties.group="groups.properties"; };`
)

type gatewayNode struct {
	*testNode
	t *testing.T
}

func startGatewayNode(t *testing.T, files map[string]string) gatewayNode {
	dir, imports := t.TempDir(), ""
	for name, text := range files {
		ca.File(t, dir, name, []byte(strings.ReplaceAll(text, "DIR", dir)))
	}
	if files["jetty.xml"] != "" {
		imports = `<import resource="jetty.xml"/>`
	}
	n := runStandalone(t, ca.File(t, dir, "activemq.xml", fmt.Appendf(nil, gatewayFile, dir, imports)), "QUORATE_CONSOLE=127.0.0.1:0")
	eventually(t, "the console is open", func() bool { return n.Status().Console != "" })
	return gatewayNode{n, t}
}

// want sends a request with a login of the form "user:password", and checks the status.
func (n gatewayNode) want(status int, login, method, path, body string) {
	n.t.Helper()
	r, err := http.NewRequestWithContext(n.t.Context(), method, n.Status().Console+path, strings.NewReader(body))
	if err != nil {
		n.t.Fatal(err)
	}
	if user, password, ok := strings.Cut(login, ":"); ok {
		r.SetBasicAuth(user, password)
	}
	r.Header.Set("Content-Type", "application/json")
	r.Close = true
	answer, err := http.DefaultClient.Do(r)
	if err != nil {
		n.t.Fatal(err)
	}
	defer answer.Body.Close()
	if text, _ := io.ReadAll(answer.Body); answer.StatusCode != status {
		n.t.Fatalf("%s %s as %s: got %s %.200s, want %d", method, path, login, answer.Status, text, status)
	}
}

// ldapLogins returns a login.config and a connection that can change the users.
func ldapLogins(t *testing.T, groups map[string]string) (string, *ldap.Conn) {
	entries := "dn: dc=x\nobjectClass: domain\ndc: x\n"
	for user, group := range groups {
		entries += fmt.Sprintf("\ndn: cn=%[1]s,dc=x\nobjectClass: person\ncn: %[1]s\nsn: %s\nuserPassword: pw\n", user, group)
	}
	s := slapd.New(t, entries)
	c, err := ldap.DialURL("ldap://" + s.Address)
	if err == nil {
		err = c.Bind("cn=root,dc=x", "secret")
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	return `activemq { org.apache.activemq.jaas.LDAPLoginModule required connectionURL="ldap://` + s.Address + `"
		connectionUsername="cn=root,dc=x" connectionPassword=secret userBase="dc=x" userSearchMatching="(cn={0})" userRoleName=sn; };`, c
}

// sentByGateway completes the record of a job.
const sentByGateway = "\n" + `{"method":"POST","path":"/api/message/q","destination":"q"}`

// In ActiveMQ 6, the console and the broker use the same entry of login.config.
func TestSharedLoginsKeepThePermissions(t *testing.T) {
	n := startGatewayNode(t, map[string]string{"jetty.xml": sharedLoginsJetty, "login.config": fileLogins,
		"users.properties": "ann=pw\nbob=pw\nboss=pw\nop=pw\n", "groups.properties": "users=ann\npay=bob\nadmins=boss\noperators=op\n"})
	const path = "/api/message/pay.out?type=queue"
	n.want(http.StatusOK, "boss:pw", http.MethodPost, path, "secret")
	n.want(http.StatusForbidden, "op:pw", http.MethodGet, path, "")
	n.want(http.StatusForbidden, "ann:pw", http.MethodGet, path, "")
	n.want(http.StatusForbidden, "ann:pw", http.MethodPost, path, "forged")
	n.want(http.StatusOK, "bob:pw", http.MethodGet, path, "")
	if id, err := n.realm.Load().Enter(access.Attempt{User: "ann", Password: "pw"}); err != nil || n.operatorMaySend("realm "+id.Record()+sentByGateway) {
		t.Errorf("a schedule from ann's time as an operator may still send; %v", err)
	}
}

func TestReaderDoesNotKeepLDAPGroups(t *testing.T) {
	logins, directory := ldapLogins(t, map[string]string{"ann": "pay", "boss": "admins"})
	n := startGatewayNode(t, map[string]string{"login.config": logins})
	const path = "/api/message/pay.a?type=queue"
	n.want(http.StatusOK, "boss:pw", http.MethodPost, path, "1")
	n.want(http.StatusOK, "ann:pw", http.MethodGet, path+"&clientId=c", "")
	change := ldap.NewModifyRequest("cn=ann,dc=x", nil)
	change.Replace("sn", []string{"nothing"})
	change.Replace("userPassword", []string{"new"}) // bypasses the cache of logins
	if err := directory.Modify(change); err != nil {
		t.Fatal(err)
	}
	n.want(http.StatusOK, "boss:pw", http.MethodPost, path, "2")
	n.want(http.StatusForbidden, "ann:new", http.MethodGet, path+"&clientId=c", "")
}

func TestJobOfARemovedLDAPUserOfTheConsole(t *testing.T) {
	logins, directory := ldapLogins(t, map[string]string{"ann": "operators"})
	n := startGatewayNode(t, map[string]string{"login.config": logins, "jetty.xml": sharedLoginsJetty})
	id, err := n.realm.Load().Enter(access.Attempt{User: "ann", Password: "pw"})
	if err != nil {
		t.Fatal(err)
	}
	record := "realm " + id.Record()
	for _, want := range []bool{true, false} {
		current, err := n.operatorRefresher(record)(t.Context())
		if err != nil || n.operatorMaySend(current+sentByGateway) != want {
			t.Fatalf("got %s and %v, want the permission to be %v", current, err, want)
		}
		if err := directory.Del(ldap.NewDelRequest("cn=ann,dc=x", nil)); want && err != nil {
			t.Fatal(err)
		}
	}
}

func TestNamesakeKeepsTheReaderOfAConsoleUser(t *testing.T) {
	n := startGatewayNode(t, map[string]string{"login.config": fileLogins, "users.properties": "ann=pw\nboss=pw\n", "groups.properties": "admins=boss\n",
		"realm.properties": "ann: realm, user\n",
		"jetty.xml":        `<beans><bean id="s" class="org.eclipse.jetty.security.HashLoginService"><property name="config" value="DIR/realm.properties"/></bean></beans>`})
	const path = "/api/message/news?clientId=c"
	n.want(http.StatusNoContent, "ann:realm", http.MethodGet, path+"&readTimeout=0", "")
	n.want(http.StatusOK, "boss:pw", http.MethodPost, path, "1")
	n.want(http.StatusOK, "ann:pw", http.MethodPost, path+"&action=unsubscribe", "")
	n.want(http.StatusOK, "ann:realm", http.MethodGet, path, "")
}

// The console has its own entry of login.config. The broker's permissions apply if the two entries have users in common.
func TestSeparateLoginsOfTheConsole(t *testing.T) {
	directory, _ := ldapLogins(t, map[string]string{"ann": "users", "boss": "admins"})
	directory = strings.Replace(directory, "userRoleName=sn", "userSearchSubtree=true userRoleName=sn", 1)
	below := func(user string) string {
		return strings.Replace(directory, `userBase="dc=x"`, `userBase="cn=`+user+`,dc=x"`, 1)
	}
	sufficient := strings.Replace(fileLogins, "required", "sufficient", 1)
	dir, link := t.TempDir(), filepath.Join(t.TempDir(), "conf")
	if err := errors.Join(os.Symlink(dir, link), os.WriteFile(filepath.Join(dir, "users.properties"), []byte("ann=pw\nboss=pw\n"), 0o600),
		os.WriteFile(filepath.Join(dir, "groups.properties"), []byte("users=ann\nadmins=boss\n"), 0o600)); err != nil {
		t.Fatal(err)
	}
	in := func(dir string) string {
		return strings.Replace(fileLogins, "required", `required baseDir="`+dir+`"`, 1)
	}
	for name, c := range map[string]struct {
		broker, console string
		status          int
	}{
		"another flag":       {sufficient, fileLogins, http.StatusForbidden},
		"another module":     {strings.Replace(sufficient, "};", "org.apache.activemq.jaas.GuestLoginModule sufficient credentialsInvalidate=true; };", 1), fileLogins, http.StatusForbidden},
		"linked directory":   {in(dir), in(link), http.StatusForbidden},
		"another LDAP URL":   {regexp.MustCompile(`ldap://[^"]+`).ReplaceAllString(directory, "$0/"), directory, http.StatusForbidden},
		"narrower LDAP base": {directory, below("ann"), http.StatusForbidden},
		"disjoint LDAP base": {below("boss"), below("ann"), http.StatusOK},
	} {
		t.Run(name, func(t *testing.T) {
			n := startGatewayNode(t, map[string]string{"login.config": c.broker + "\n" + strings.Replace(c.console, "activemq {", "web {", 1),
				"jetty.xml":        strings.Replace(sharedLoginsJetty, `value="activemq"`, `value="web"`, 1),
				"users.properties": "ann=pw\nboss=pw\n", "groups.properties": "users=ann\nadmins=boss\n"})
			const path = "/api/message/pay.out?type=queue"
			n.want(http.StatusOK, "boss:pw", http.MethodPost, path, "secret")
			n.want(c.status, "ann:pw", http.MethodGet, path, "")
		})
	}
}

func TestOpenGatewayKeepsTheLoginsOfTheBroker(t *testing.T) {
	const open, pay = `<bean class="org.eclipse.jetty.security.ConstraintMapping"><property name="pathSpec" value="/api/message/*"/><property name="constraint">
		<bean class="org.eclipse.jetty.util.security.Constraint"><property name="authenticate" value="false"/></bean></property></bean></beans>`, "/api/message/pay.out?type=queue&readTimeout=5000"
	n := startGatewayNode(t, map[string]string{"login.config": fileLogins, "users.properties": "ann=pw\nboss=pw\n", "groups.properties": "admins=boss\n",
		"jetty.xml": strings.Replace(sharedLoginsJetty, "</beans>", open, 1)})
	n.want(http.StatusOK, "boss:pw", http.MethodPost, pay, "secret")
	n.want(http.StatusForbidden, "", http.MethodGet, pay, "")
	n.want(http.StatusForbidden, "", http.MethodPost, pay, "forged")
	n.want(http.StatusUnauthorized, "boss:wrong", http.MethodGet, pay, "")
	n.want(http.StatusForbidden, "ann:pw", http.MethodGet, pay, "")
	n.want(http.StatusOK, "boss:pw", http.MethodGet, pay, "")
}

func TestAnonymousScheduleOnAnOpenPathIsDelivered(t *testing.T) {
	dir := t.TempDir()
	mapping := func(path string, login bool) string {
		return fmt.Sprintf(`<bean class="org.eclipse.jetty.security.ConstraintMapping"><property name="pathSpec" value=%q/><property name="constraint">
			<bean class="org.eclipse.jetty.util.security.Constraint"><property name="roles" value="admin"/><property name="authenticate" value="%v"/></bean></property></bean>`, path, login)
	}
	ca.File(t, dir, "jetty.xml", []byte("<beans>"+mapping("/", true)+mapping("/api/message/orders", false)+"</beans>"))
	n := gatewayNode{runStandalone(t, ca.File(t, dir, "activemq.xml", fmt.Appendf(nil, `<beans><broker dataDirectory="%s" schedulerSupport="true">
		<transportConnectors><transportConnector name="tcp" uri="tcp://127.0.0.1:0"/></transportConnectors></broker><import resource="jetty.xml"/></beans>`, dir)), "QUORATE_CONSOLE=127.0.0.1:0"), t}
	eventually(t, "the console is open", func() bool { return n.Status().Console != "" })
	n.want(http.StatusOK, "", http.MethodPost, "/api/message/orders?type=queue&AMQ_SCHEDULED_DELAY=1", "x")
	n.want(http.StatusOK, "", http.MethodGet, "/api/message/orders?type=queue&readTimeout=20000", "")
}

func TestReloadEndsACachedConsoleLogin(t *testing.T) {
	for name, jetty := range map[string]string{"broker": "", "console": sharedLoginsJetty} {
		t.Run(name, func(t *testing.T) {
			files := map[string]string{"login.config": fileLogins,
				"users.properties": "removed=pw\nchanged=pw\ndemoted=pw\n", "groups.properties": "admins=removed,changed,demoted\n"}
			if jetty != "" {
				files["jetty.xml"] = jetty
			}
			n := startGatewayNode(t, files)
			const path = "/api/v1/queues"
			for _, login := range []string{"removed:pw", "changed:pw", "demoted:pw"} {
				n.want(http.StatusOK, login, http.MethodGet, path, "")
			}
			dir := filepath.Dir(n.cfg.File)
			ca.File(t, dir, "users.properties", []byte("changed=new\ndemoted=pw\n"))
			ca.File(t, dir, "groups.properties", []byte("admins=removed,changed\n"))
			n.want(http.StatusOK, "changed:pw", http.MethodPost, "/api/v1/configuration/reload", "{}")
			n.want(http.StatusUnauthorized, "removed:pw", http.MethodGet, path, "")
			n.want(http.StatusUnauthorized, "changed:pw", http.MethodGet, path, "")
			n.want(http.StatusForbidden, "demoted:pw", http.MethodGet, path, "")
			n.want(http.StatusOK, "changed:new", http.MethodGet, path, "")
		})
	}
}
