package translation

import (
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	amqpclient "github.com/Azure/go-amqp"

	"github.com/quorate/quorate/internal/testkit/foreign"
	"github.com/quorate/quorate/internal/testkit/proc"
)

// recordClients has real AMQP clients send and receive a message through a real ActiveMQ. It saves
// the bytes of both directions for the tests of internal/codec/amqp.
func recordClients(t *testing.T, broker string) {
	root, err := proc.Root()
	if err != nil {
		t.Fatal(err)
	}
	dir := filepath.Join(root, "amqp", "wire", "testdata")
	programs := foreign.AMQP(t)
	qpid, err := exec.Command(filepath.Join(root, "scripts", "qpid.sh"), "2.11.0").Output()
	if err != nil {
		t.Fatal(err)
	}
	programs["qpid-jms"] = []string{"java", "-cp", strings.TrimSpace(string(qpid)), "Once"}
	for name, argv := range programs {
		for _, verb := range []string{"send", "receive"} {
			recordProxy(t, broker, filepath.Join(dir, name+"-"+verb), func(address string) {
				out, err := exec.CommandContext(t.Context(), argv[0], append(argv[1:], verb, address, "recorded", "1", name)...).CombinedOutput()
				if err != nil {
					t.Errorf("%s %s: %v\n%s", name, verb, err, out)
				}
			})
		}
	}
	recordProxy(t, broker, filepath.Join(dir, "go-amqp-send"), func(address string) {
		conn, session := dialAMQP(t, address)
		defer conn.Close()
		sender := must(session.NewSender(t.Context(), "recorded", nil))
		if err := sender.Send(t.Context(), &amqpclient.Message{Header: &amqpclient.MessageHeader{Durable: true}, Value: "go-amqp-0"}, nil); err != nil {
			t.Error(err)
		}
	})
	recordProxy(t, broker, filepath.Join(dir, "go-amqp-receive"), func(address string) {
		conn, session := dialAMQP(t, address)
		defer conn.Close()
		receiver := must(session.NewReceiver(t.Context(), "recorded", nil))
		m := must(receiver.Receive(t.Context(), nil))
		if err := receiver.AcceptMessage(t.Context(), m); err != nil {
			t.Error(err)
		}
	})
}

func dialAMQP(t *testing.T, address string) (*amqpclient.Conn, *amqpclient.Session) {
	conn := must(amqpclient.Dial(t.Context(), "amqp://"+address, &amqpclient.ConnOptions{SASLType: amqpclient.SASLTypeAnonymous()}))
	return conn, must(conn.NewSession(t.Context(), nil))
}

// recordProxy forwards the first connection of a client to a broker. It writes the bytes that each
// side sends to FILE.client and FILE.broker.
func recordProxy(t *testing.T, broker, file string, use func(address string)) {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	var work sync.WaitGroup
	work.Go(func() {
		a, err := l.Accept()
		if err != nil {
			return
		}
		b := dial(t, broker)
		pass := func(to, from net.Conn, who string) {
			recording, err := os.Create(file + "." + who)
			if err != nil {
				t.Error(err)
				return
			}
			_, _ = io.Copy(io.MultiWriter(to, recording), from)
			to.Close()
			if err := recording.Close(); err != nil {
				t.Error(err)
			}
		}
		work.Go(func() { pass(b, a, "client") })
		pass(a, b, "broker")
	})
	use(l.Addr().String())
	l.Close()
	work.Wait()
}
