package web_test

import (
	"fmt"
	"io"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/message"
)

const textPath = "/api/message/q?type=queue"

func TestPostedTextHasItsCharset(t *testing.T) {
	s := open(t, true)
	for contentType, body := range map[string]string{
		"text/plain; charset=ISO-8859-1":                        "caf\xe9",
		"text/plain; charset=UTF-16":                            "\xfe\xff\x00c\x00a\x00f\x00\xe9",
		"text/plain; charset=UTF-16LE":                          "c\x00a\x00f\x00\xe9\x00",
		"text/plain; charset=UTF-8":                             "café",
		"text/plain; charset=unknown":                           "café",
		"application/x-www-form-urlencoded; charset=ISO-8859-1": "body=caf%E9",
		"multipart/form-data; boundary=b":                       filePart("body") + "--b--",
	} {
		s.do(request{method: "POST", path: textPath, user: "user", contentType: contentType, body: body})
		if _, got := s.do(request{path: textPath, user: "user"}); got != "café" {
			t.Errorf("%s: received %q", contentType, got)
		}
	}
}

func TestTextInAnotherCharsetIsRefused(t *testing.T) {
	s := open(t, true)
	code, text := s.do(request{method: "POST", path: textPath, user: "user", contentType: "text/plain; charset=US-ASCII", body: "a\ncafé"})
	if code != 400 || !strings.Contains(text, "line 2 of the text is not in US-ASCII") {
		t.Errorf("%d %s", code, text)
	}
}

func TestCharsetOfFormDoesNotApplyToURL(t *testing.T) {
	s := open(t, true)
	s.do(request{method: "POST", path: textPath + "&body=caf%C3%A9", user: "user", contentType: formType + "; charset=ISO-8859-1", body: "a=b"})
	if _, got := s.do(request{path: textPath, user: "user"}); got != "café" {
		t.Errorf("received %q", got)
	}
}

func filePart(name string) string {
	return "--b\r\nContent-Disposition: form-data; filename=f; name=" + name + "\r\nContent-Type: text/plain; charset=latin1\r\n\r\ncaf\xe9\r\n"
}

func TestUnusedFileIsRefused(t *testing.T) {
	s := open(t, true)
	for _, parts := range []string{filePart("file"), filePart("body") + filePart("body"), filePart("body") + filePart("more")} {
		if code, text := s.do(request{method: "POST", path: textPath, user: "user", contentType: "multipart/form-data; boundary=b", body: parts + "--b--"}); code != 400 {
			t.Errorf("%q: %d %s", parts, code, text)
		}
	}
}

// A client rejects the whole response if a header has a control character [RFC 9110 5.5].
func TestControlCharacterInProperty(t *testing.T) {
	s := open(t, true)
	s.do(request{method: "POST", path: textPath + "&note=a%00b%01c%7Fd", user: "user", body: "text"})
	if _, got := s.do(request{path: textPath, user: "user"}); got != "text" {
		t.Errorf("received %q", got)
	}
}

const formType = "application/x-www-form-urlencoded"

func TestSemicolonIsPartOfItsValue(t *testing.T) {
	s := open(t, true)
	s.do(request{method: "POST", path: textPath + "&a=1;2", user: "user", contentType: formType, body: "body=17;4711;EUR&&b=3;c=4"})
	if code, got := s.do(request{path: textPath, user: "user", header: map[string]string{"selector": "a = '1;2' AND b = '3;c=4'"}}); got != "17;4711;EUR" {
		t.Errorf("received %d %q", code, got)
	}
}

// ActiveMQ 5.18.3 sends an empty text with the fields as properties.
func TestFormWithoutBody(t *testing.T) {
	s := open(t, true)
	for form, selector := range map[string]string{"a=1&b=2": "a = '1' AND b = '2'", "hello": "hello = ''", "": "", "body=&a=b": "a = 'b'"} {
		if code, text := s.do(request{method: "POST", path: textPath, user: "user", contentType: formType, body: form}); code != 200 {
			t.Fatalf("%q: %d %s", form, code, text)
		}
		if code, text := s.do(request{path: textPath, user: "user", header: map[string]string{"selector": selector}}); code != 200 || text != "" {
			t.Errorf("%q: received %d %q", form, code, text)
		}
	}
}

// [Servlet 4.0 §3.1]
func TestURLPrecedesForm(t *testing.T) {
	s := open(t, true)
	for _, c := range []struct{ path, form, selector string }{
		{"/api/message?destination=queue://q", "destination=Paris", ""},
		{textPath, "type=", ""},
		{textPath + "&JMSCorrelationID=a", "JMSCorrelationID=b", "JMSCorrelationID = 'a'"},
	} {
		s.do(request{method: "POST", path: c.path, user: "user", contentType: formType, body: "body=text&" + c.form})
		if _, got := s.do(request{path: textPath + "&readTimeout=5000", user: "user", header: map[string]string{"selector": c.selector}}); got != "text" {
			t.Errorf("%s: received %q", c.form, got)
		}
	}
}

func TestReceiveKeepsOtherSubscriptions(t *testing.T) {
	s := open(t, true)
	const news, other = "/api/message/news?clientId=c&readTimeout=", textPath + "&clientId=c&readTimeout=0"
	s.do(request{path: news + "0", user: "user"})
	for _, r := range []request{{path: other + "&oneShot=true", user: "user"}, {path: other, user: "user", header: map[string]string{"selector": "("}}} {
		s.do(request{method: "POST", path: "/api/message/news?body=text", user: "user"})
		s.do(r)
		if _, got := s.do(request{path: news + "5000", user: "user"}); got != "text" || len(s.Broker.Consumers()) != 1 {
			t.Errorf("after %v: received %q, with %d consumers", r, got, len(s.Broker.Consumers()))
		}
	}
}

// A request that outlasted its client would consume the next message.
func TestReceiveEndsWithItsClient(t *testing.T) {
	s := open(t, true)
	for _, body := range []string{"", "{}"} {
		c, err := net.Dial("tcp", strings.TrimPrefix(s.url, "http://"))
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		const login = "dXNlcjp1c2Vycw==" // user:users
		fmt.Fprintf(c, "DELETE %s HTTP/1.1\r\nHost: localhost\r\nAuthorization: Basic %s\r\nContent-Length: %d\r\n\r\n%s", textPath, login, len(body), body)
		_, _ = c.(*net.TCPConn).CloseWrite(), c.SetReadDeadline(time.Now().Add(15*time.Second)) // before the default readTimeout
		if response, err := io.ReadAll(c); err != nil || !strings.HasPrefix(string(response), "HTTP/1.1 204") {
			t.Errorf("with the body %q: got %.15q and %v, want status 204", body, response, err)
		}
	}
}

// Package net/http would keep a large form in memory, or in a temporary file that is never deleted.
func TestOnlyASendReadsALargeForm(t *testing.T) {
	s := open(t, true)
	for _, method := range []string{"GET", "DELETE"} {
		for padding, want := range map[int]int{0: 204, 64 << 10: 400} {
			form := filePart("f") + strings.Repeat("x", padding) + "\r\n--b\r\nContent-Disposition: form-data; name=destination\r\n\r\nq\r\n--b--"
			if code, text := s.do(request{method: method, path: "/api/message?readTimeout=0", user: "user", contentType: "multipart/form-data; boundary=b", body: form}); code != want {
				t.Errorf("%s with %d bytes: %d %s, want %d", method, padding, code, text, want)
			}
		}
	}
}

// Bridges would skip a message with the path of another one.
func TestPostedMessageHasNoBrokerPath(t *testing.T) {
	s := open(t, true)
	s.do(request{method: "POST", path: textPath + "&" + message.BrokerPath + "=%5Beast%5D", user: "user", body: "text"})
	if _, got := s.do(request{path: textPath + "&readTimeout=5000", user: "user", header: map[string]string{"selector": message.BrokerPath + " IS NULL"}}); got != "text" {
		t.Errorf("received %q", got)
	}
}

// Some clients pass the previous response on as the body of every request.
func TestReceiveIgnoresALargeBody(t *testing.T) {
	s := open(t, true)
	for _, method := range []string{"GET", "DELETE"} {
		s.do(request{method: "POST", path: textPath, user: "user", body: "text"})
		if code, got := s.do(request{method: method, path: textPath + "&readTimeout=5000", user: "user", body: strings.Repeat("x", 64<<10)}); got != "text" {
			t.Errorf("%s: %d %s", method, code, got)
		}
	}
}
