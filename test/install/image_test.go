package install

import (
	"fmt"
	"net"
	"net/http"
	"net/url"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/quorate/quorate/internal/testkit/proc"
)

// password has the characters that XML, placeholders, property files and sed treat specially.
const password = ` s3cret${x}<&"'>/\,=:#ENC(ü) `

const image = "localhost/quorate:dev"

// buildImage builds the Containerfile once. It needs no registry: the build stage runs on a minimal
// Debian with this machine's Go, modules and build cache.
func buildImage(t *testing.T) {
	t.Helper()
	debian := tool(t, "debian")
	if _, code := podman(t).try("image", "exists", image); code == 0 {
		return
	}
	goEnv := command(t, "go", "env").run
	base := regexp.MustCompile(`FROM (\S+)`).FindStringSubmatch(read("../../Containerfile"))[1]
	recipe := filepath.Join(t.TempDir(), "Containerfile")
	write(t, recipe, fmt.Sprintf("FROM scratch\nCOPY . /\nENV PATH=/go/bin:/usr/bin GOMODCACHE=/modules GOCACHE=/cache GOPROXY=off GOFLAGS=%q\n", goEnv("GOFLAGS")))
	build := podman(t).with("build", "--format=docker", "--pull-never", "--network=none", "--layers=false")
	for _, p := range []program{
		build.with("--tag", base, "--file", recipe, debian),
		build.with("--tag", image, "-v", goEnv("GOROOT")+":/go:ro", "-v", goEnv("GOMODCACHE")+":/modules:ro", "-v", goEnv("GOCACHE")+":/cache", "../.."),
	} {
		if out, err := exec.CommandContext(t.Context(), p.argv[0], p.argv[1:]...).CombinedOutput(); err != nil { // a compilation may exceed the timeout
			t.Fatalf("%v: %s", err, out)
		}
	}
}

// startHealthy starts a container and waits until the image's health check passes.
func startHealthy(t *testing.T, args ...string) (id string, quorate program) {
	t.Helper()
	id = startContainer(t, args...)
	until(t, "the container is not healthy", func() (bool, string) {
		podman(t).expect(0, "running", "inspect", "--format={{.State.Status}}", id)
		out, code := podman(t).try("healthcheck", "run", id)
		return code == 0, out
	})
	return id, podman(t).with("exec", id, "quorate")
}

func TestImageLogins(t *testing.T) {
	buildImage(t)
	id, quorate := startHealthy(t, "--network=host", "--read-only", "--read-only-tmpfs=false", "--cap-drop=all",
		"-eACTIVEMQ_CONNECTION_USER=app", "-eACTIVEMQ_CONNECTION_PASSWORD="+password, "-eACTIVEMQ_WEB_USER=ops", "-eACTIVEMQ_WEB_PASSWORD=web"+password,
		"-eACTIVEMQ_JMX_USER=jmx", "-eACTIVEMQ_JMX_PASSWORD="+password, image, "activemq", "console") // the command of ActiveMQ's image
	for _, port := range []string{"61616", "5672", "61613", "1883", "61614"} {
		must(net.Dial("tcp", "127.0.0.1:"+port)).Close()
	}
	send := quorate.with("producer", "--broker-url", nodeURL, "--count=1")
	send.expect(1, "invalid")
	send.run("--user=app", "--password", password)
	findMaster(t) // the console opens independently of the connectors
	for login, want := range map[string]int{url.UserPassword("ops", "web"+password).String(): http.StatusOK, "admin:admin": http.StatusUnauthorized} {
		if got := httpStatus("http://" + login + "@127.0.0.1:8161/api/jolokia/"); got != want {
			t.Errorf("console: status %d for %s, want %d", got, login, want)
		}
	}
	output := quorate.expect(0, "ACTIVEMQ_CONNECTION_USER", "config", "check", "--all", "/opt/apache-activemq/conf/activemq.xml")
	podman(t).run("stop", "--time=120", id)
	podman(t).expect(0, "code 0", "inspect", "--format=code {{.State.ExitCode}}", id)
	if output += podman(t).expect(0, "no JMX port", "logs", id); strings.Contains(output, "s3cret") {
		t.Errorf("the output has a password:\n%s", output)
	}
}

func TestImageRunsUnderAnyUID(t *testing.T) {
	buildImage(t)
	for _, user := range []string{"1000680000:0", "1234:1234", "0"} {
		// Podman gives a new volume to the user. Without a volume, /data keeps the image's owner, as with Docker.
		_, quorate := startHealthy(t, "--network=none", "--cap-drop=all", "--passwd=false", "--image-volume=ignore", "--user", user, image)
		quorate.run("producer", "--broker-url", nodeURL, "--count=1")
		quorate.run("backup", "/data/backup")
	}
}

func TestImageIsUnhealthyWithoutQuorum(t *testing.T) {
	buildImage(t)
	id := startContainer(t, "--network=none", "-eQUORATE_PEERS=127.0.0.1:61619,127.0.0.1:61620,127.0.0.1:61621", "-eQUORATE_SELF=127.0.0.1:61619", "-eQUORATE_SECURITY_TOKEN=a-long-enough-s3cret", image)
	podman(t).await("exec", id, "quorate", "status")
	podman(t).expect(1, "unhealthy", "healthcheck", "run", id)
}

func TestImageExplainsWrongOwner(t *testing.T) {
	buildImage(t)
	volume, chown := t.TempDir(), command(t, "chown", "-R").run
	refused := func(t *testing.T, mount string) {
		t.Helper()
		out := podman(t).expect(1, "chown -R 65532", "run", "--rm", "--timeout=60", "--network=none", "-v", volume+":"+mount, image)
		if !strings.Contains(out, "belongs to uid 0") {
			t.Errorf("the owner is not named: %s", out)
		}
	}
	refused(t, "/data")
	refused(t, "/opt/apache-activemq/data")
	id, _ := startHealthy(t, "--network=host", "--user=0", "-v", volume+":/data", image)
	l := startLoad(t, nodeURL, "")
	l.advance(10)
	l.stop()
	podman(t).run("stop", "--time=120", id)
	for _, part := range []string{"quorate.sock.lock", "store", "store/LOCK", "store/IDENTITY", "store/log", "store/store"} {
		t.Run(part, func(t *testing.T) {
			chown("65532:65532", volume)
			chown("0:0", filepath.Join(volume, part))
			command(t, "chmod").run("o=", filepath.Join(volume, part))
			refused(t, "/data")
		})
	}
	chown("65532", volume)
	startHealthy(t, "--network=host", "-v", volume+":/opt/apache-activemq/data", image)
	l.verify(nodeURL)
}

// serveDockerAPI makes podman the engine of Docker's clients.
func serveDockerAPI(t *testing.T) {
	socket := "unix:///run/" + t.Name()
	t.Setenv("DOCKER_HOST", socket)
	t.Setenv("DOCKER_CONFIG", t.TempDir())
	podman(t).background("system", "service", "--time=0", socket)
	podman(t).await("--url", socket, "version")
}

func TestImageInTestcontainers(t *testing.T) {
	jars := tool(t, "testcontainers")
	buildImage(t)
	serveDockerAPI(t)
	// The first two variables turn off helpers whose images come from a registry.
	command(t, "env", "TESTCONTAINERS_RYUK_DISABLED=true", "TESTCONTAINERS_CHECKS_DISABLE=true", "TESTCONTAINERS_HOST_OVERRIDE=127.0.0.1").
		run("java", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-Duser.home="+t.TempDir(), "-cp", jars+"/*", "testdata/Substitute.java", image)
}

// TestImageInCompose kills the master's container ten times while a client sends.
func TestImageInCompose(t *testing.T) {
	const secret = "a-long-enough-s3cret"
	compose := command(t, "env", "QUORATE_SECURITY_TOKEN="+secret, "ACTIVEMQ_CONNECTION_PASSWORD="+secret, "ACTIVEMQ_WEB_PASSWORD="+secret,
		tool(t, "compose")+"/bin/docker-compose", "--file=../../deploy/container/compose.yaml")
	buildImage(t)
	serveDockerAPI(t)
	podman(t).run("tag", image, "docker.io/library/quorate-node1", "docker.io/library/quorate-node2", "docker.io/library/quorate-node3")
	t.Cleanup(func() {
		if t.Failed() {
			t.Log(compose.try("logs", "--tail=40"))
		}
		compose.run("down", "--volumes")
	})
	up := compose.with("up", "--detach", "--no-build", "--pull=never")
	up.run()
	l := startLoad(t, clusterURL, secret)
	for range 10 {
		podman(t).await("exec", "quorate-node1-1", "quorate", "cluster", "status", "--complete")
		l.advance(20)
		master := fmt.Sprintf("quorate-node%d-1", findMaster(t))
		podman(t).run("kill", master)
		podman(t).expect(0, "137", "wait", master)
		l.advance(50)
		podman(t).run("start", master)
		podman(t).await("healthcheck", "run", master)
	}
	l.stop()
	compose.run("down")
	up.run()
	l.verify(clusterURL)
}

// TestUnusableLoginVariables needs only the environment of the image.
func TestUnusableLoginVariables(t *testing.T) {
	home := t.TempDir()
	file := home + "/conf/activemq.xml"
	write(t, file, read("../../deploy/container/conf/activemq.xml"))
	check := func(env ...string) program {
		return command(t, "env", "-i", "ACTIVEMQ_INSTALL_PATH=/opt", "ACTIVEMQ_HOME="+home).with(env...).with(must(proc.Binary()), "config", "check", file)
	}
	for given, missing := range map[string]string{
		"CONNECTION_USER": "CONNECTION_PASSWORD", "CONNECTION_PASSWORD": "CONNECTION_USER", "WEB_USER": "WEB_PASSWORD",
		"WEB_PASSWORD": "WEB_USER", "WEB_ADMIN_NAME": "WEB_ADMIN_PASSWORD", "JMX_PASSWORD": "JMX_USER",
	} {
		if out := check("ACTIVEMQ_"+given+"=s3cret").expect(1, "ACTIVEMQ_"+missing+" is empty or not set"); strings.Contains(out, "s3cret") {
			t.Errorf("the output has a secret: %s", out)
		}
	}
	check("ACTIVEMQ_PASSWORD=x").expect(1, "sets no login")

	login := check("ACTIVEMQ_CONNECTION_USER=app", "ACTIVEMQ_CONNECTION_PASSWORD=s3cret")
	mount := func(user string) {
		write(t, file, `<broker><plugins><simpleAuthenticationPlugin><users><authenticationUser `+user+`/></users></simpleAuthenticationPlugin></plugins></broker>`)
	}
	mount(`username="other" password="x"`)
	login.expect(1, "the file has a login plugin")
	mount(`username="${ACTIVEMQ_CONNECTION_USER}" password="${ACTIVEMQ_CONNECTION_PASSWORD}"`)
	login.run()
}
