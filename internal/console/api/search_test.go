package api_test

import (
	"fmt"
	"net/url"
	"strings"
	"testing"

	"github.com/quorate/quorate/internal/console/api"
)

func TestSearch(t *testing.T) {
	u := newUser(t)
	u.want(400, "GET", "/messages?selector=n+%3D", "")
	u.want(204, "POST", "/subscriptions", `{"client":"c","name":"s","topic":"t"}`)
	for _, to := range []string{"queues/a.2", "queues/a.1", "queues/b", "topics/t"} {
		for n, id := range []string{"it's", "other", "it's"} {
			u.want(200, "POST", "/"+to+"/messages", fmt.Sprintf(`{"text":"%d","correlationId":%q,"properties":{"n":%[1]d}}`, n, id))
		}
	}
	for path, want := range map[string]string{
		"/messages?queues=a.*&correlationId=it's":                    "a.1:0 a.1:2 a.2:0 a.2:2",
		"/messages?correlationId=it's&selector=n%3D1+OR+n%3D2":       "a.1:2 a.2:2 b:2",
		"/messages?queues=b":                                         "b:0 b:1 b:2",
		"/messages?correlationId=none":                               "",
		"/subscription/messages?client=c&name=s&correlationId=other": ":1",
	} {
		for _, limit := range []string{"1", "3", "100"} {
			var got []string
			for after, more := "", true; more; more = after != "" {
				var page api.Messages
				if code := u.call("GET", path+"&limit="+limit+"&after="+url.QueryEscape(after), "", &page); code != 200 {
					t.Fatalf("%s: status %d", path, code)
				}
				for _, m := range page.Items {
					got = append(got, m.Queue+":"+m.Body.Text)
				}
				after = page.Next
			}
			if strings.Join(got, " ") != want {
				t.Errorf("%s in pages of %s: got %v, want %s", path, limit, got, want)
			}
		}
	}
	u.want(404, "GET", "/messages?queues=a*", "")
	u.want(400, "GET", "/messages?after=!", "")
	u.want(404, "GET", "/subscription/messages?client=c&name=other", "")
}
