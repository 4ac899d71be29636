package install

import (
	"encoding/json"
	"net"
	"net/http"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"go.yaml.in/yaml/v3"

	"github.com/quorate/quorate/internal/testkit/proc"
)

// password has the characters that XML, placeholders, property files and sed treat specially.
const password = ` s3cret${x}<&"'>/\,=:#ENC(ü) `

// instruction returns the arguments of an instruction of the Containerfile.
func instruction(name string) string {
	return regexp.MustCompile(`(?m)^` + name + ` (.*)`).FindStringSubmatch(read("../../Containerfile"))[1]
}

func execForm(text string) (argv []string) {
	if err := json.Unmarshal([]byte(text[strings.Index(text, "["):]), &argv); err != nil {
		panic(err)
	}
	return argv
}

// A container runs the entry point of the container image below a temporary root directory. Its
// ports are mapped to loopback addresses.
type container struct {
	program
	config string
	ports  map[string]string // address by the port in the image
}

func newContainer(t *testing.T, env ...string) container {
	root := t.TempDir()
	if out, err := exec.Command("../../deploy/container/rootfs.sh", must(proc.Binary()), root).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	c := container{config: root + "/opt/apache-activemq/conf/activemq.xml", ports: map[string]string{}}
	text := read(c.config)
	for port := range strings.FieldsSeq(instruction("EXPOSE")) {
		c.ports[port] = freeAddress()
		text = strings.ReplaceAll(text, "0.0.0.0:"+port, c.ports[port])
	}
	write(t, c.config, text, 0o644)
	image := strings.Fields(strings.ReplaceAll(instruction("ENV"), "=/", "="+root+"/"))
	c.program = program{t, root + execForm(instruction("ENTRYPOINT"))[0], root, slices.Concat(image, env, []string{"QUORATE_CONSOLE=" + c.ports["8161"]})}
	return c
}

func (c container) consoleStatus(user, password string) int {
	req := must(http.NewRequestWithContext(c.t.Context(), http.MethodGet, "http://"+c.ports["8161"]+"/api/jolokia/", nil))
	req.SetBasicAuth(user, password)
	resp := must(http.DefaultClient.Do(req))
	defer resp.Body.Close()
	return resp.StatusCode
}

func TestImageLogins(t *testing.T) {
	c := newContainer(t, "ACTIVEMQ_CONNECTION_USER=app", "ACTIVEMQ_CONNECTION_PASSWORD="+password,
		"ACTIVEMQ_WEB_USER=ops", "ACTIVEMQ_WEB_PASSWORD=web"+password, "ACTIVEMQ_JMX_USER=jmx", "ACTIVEMQ_JMX_PASSWORD="+password)
	kill := c.serve("activemq", "console") // the command of ActiveMQ's image
	for _, port := range []string{"61616", "5672", "61613", "1883", "61614"} {
		must(net.Dial("tcp", c.ports[port])).Close()
	}
	c.expect(0, "master", execForm(instruction("HEALTHCHECK"))[1:]...)
	send := []string{"producer", "--broker-url", retryingURL(c.ports["61616"]), "--destination", "/queue/a", "--count", "1"}
	c.expect(1, "invalid", send...)
	c.expect(0, "", append(send, "--user", "app", "--password", password)...)
	awaitPort(t, c.ports["8161"]) // the console opens independently of the connectors
	if own, stock := c.consoleStatus("ops", "web"+password), c.consoleStatus("admin", "admin"); own != 200 || stock != 401 {
		t.Errorf("console: status %d for the given login and %d for admin, want 200 and 401", own, stock)
	}
	output := c.expect(0, "ACTIVEMQ_CONNECTION_USER", "config", "check", c.config) + kill()
	if strings.Contains(output, "s3cret") || !strings.Contains(output, "no JMX port") {
		t.Errorf("the output has a password, or no warning about JMX:\n%s", output)
	}
}

func TestImageReportsUnusableLogins(t *testing.T) {
	c := newContainer(t)
	with := func(env ...string) program {
		p := c.program
		p.env = slices.Concat(p.env, env)
		return p
	}
	for given, missing := range map[string]string{
		"CONNECTION_USER": "CONNECTION_PASSWORD", "CONNECTION_PASSWORD": "CONNECTION_USER", "WEB_USER": "WEB_PASSWORD",
		"WEB_PASSWORD": "WEB_USER", "WEB_ADMIN_NAME": "WEB_ADMIN_PASSWORD", "JMX_PASSWORD": "JMX_USER",
	} {
		if out := with("ACTIVEMQ_"+given+"=s3cret").expect(1, "ACTIVEMQ_"+missing+" is empty or not set", "console"); strings.Contains(out, "s3cret") {
			t.Errorf("the output has a secret: %s", out)
		}
	}
	with("ACTIVEMQ_PASSWORD=x").expect(0, "sets no login", "config", "check", c.config)

	login := with("ACTIVEMQ_CONNECTION_USER=app", "ACTIVEMQ_CONNECTION_PASSWORD=s3cret")
	mount := func(user string) {
		write(t, c.config, `<broker><plugins><simpleAuthenticationPlugin><users><authenticationUser `+user+`/></users></simpleAuthenticationPlugin></plugins></broker>`, 0o644)
	}
	mount(`username="other" password="x"`)
	login.expect(1, "the file has a login plugin", "config", "check", c.config)
	mount(`username="${ACTIVEMQ_CONNECTION_USER}" password="${ACTIVEMQ_CONNECTION_PASSWORD}"`)
	login.expect(0, "", "config", "check", c.config)
}

// TestCompose runs the services of the Compose file, kills the master, and reads its messages from the next one.
func TestCompose(t *testing.T) {
	var file struct {
		Services map[string]struct{ Environment map[string]string }
	}
	if err := yaml.Unmarshal([]byte(read("../../deploy/container/compose.yaml")), &file); err != nil || len(file.Services) != 3 {
		t.Fatalf("%d services, %v", len(file.Services), err)
	}
	var links []string
	for name := range file.Services {
		links = append(links, name+":61619", freeAddress())
	}
	interpolate := func(expression string) string {
		if _, fallback, ok := strings.Cut(expression, ":-"); ok {
			return fallback
		}
		return "a-long-enough-s3cret"
	}
	var nodes []container
	var urls []string
	for _, service := range file.Services {
		var env []string
		for name, value := range service.Environment {
			env = append(env, name+"="+strings.NewReplacer(links...).Replace(os.Expand(value, interpolate)))
		}
		c := newContainer(t, env...)
		nodes, urls = append(nodes, c), append(urls, "tcp://"+c.ports["61616"])
	}
	started := make(chan int, 100)
	var kills []func() string
	for i, c := range nodes {
		kills = append(kills, c.start(started, i, execForm(instruction("CMD"))...))
	}
	master := await(t, started)
	client := []string{"--broker-url", "failover:(" + strings.Join(urls, ",") + ")", "--destination", "/queue/a", "--count", "5", "--user", "app", "--password", interpolate("")}
	nodes[0].expect(0, "", append([]string{"producer"}, client...)...)
	complete := func(c container) bool {
		return c.command(t.Context(), []string{"cluster", "status", "--complete"}).Run() == nil
	}
	for deadline := time.Now().Add(timeout); !slices.ContainsFunc(nodes, complete); { // until each node can take over
		if time.Now().After(deadline) {
			t.Fatal("the cluster is not complete")
		}
	}
	kills[master]()
	nodes[0].expect(0, "", append([]string{"consumer"}, client...)...)
}
